import type { TopicRecord } from '../api/records';
import { bytes } from '../format/numbers';
import { withParameters } from '../routing/location';
import { type Column, numberColumn, secondary } from '../table/column';
import { Grid } from '../table/Grid';
import { Time } from '../ui/Time';
import { FieldChoice, useFieldColumns } from './fields';
import { keyOf, valueOf } from './payload';
import { Preview } from './Preview';

export type RecordColumn = Column<TopicRecord>;

const positionOf = (record: TopicRecord) => `${record.partition}-${record.offset}`;

interface Props {
  records: TopicRecord[];
  extraColumns?: RecordColumn[];
}

export function RecordGrid({ records, extraColumns = [] }: Props) {
  const fieldColumns = useFieldColumns(records);
  const columns: RecordColumn[] = [
    {
      title: 'Position',
      cell: (record) => (
        <a
          class="row-link"
          href={withParameters({ record: positionOf(record) })}
          title={`Partition ${record.partition}, offset ${record.offset}`}
        >
          {record.partition}/{record.offset}
        </a>
      ),
    },
    secondary({
      title: 'Time',
      cell: (record) => <Time at={record.timestamp_ms} precision="milliseconds" />,
    }),
    ...extraColumns,
    secondary({
      title: 'Key',
      cell: (record) => (
        <span class="clipped">
          <Preview payload={keyOf(record)} decoded={record.key_decoded} part="key" />
        </span>
      ),
    }),
    ...fieldColumns,
    {
      title: 'Value',
      cell: (record) => <Preview payload={valueOf(record)} decoded={record.value_decoded} part="value" />,
      layout: 'wide',
    },
  ];
  const hasSizes = records[0]?.size_bytes !== undefined;
  if (hasSizes) columns.push(secondary(numberColumn('Size', (record) => record.size_bytes, bytes)));
  return (
    <>
      <FieldChoice records={records} />
      <Grid label="Records" rows={records} columns={columns} rowKey={positionOf} />
    </>
  );
}
