import { useQuery } from '@tanstack/preact-query';
import type { ComponentChildren } from 'preact';
import { useMemo } from 'preact/hooks';
import { polled } from '../api/queries';
import { type Decoded, type Position, readRecord, type TopicRecord } from '../api/records';
import { traceAtQuery } from '../api/traces';
import { curl } from '../format/curl';
import { oneLine, sentence, visible } from '../format/text';
import { links } from '../routing/links';
import { redirect, useParameter, withParameters } from '../routing/location';
import type { Column } from '../table/column';
import { Grid } from '../table/Grid';
import { CopyButton } from '../ui/CopyButton';
import { Dialog } from '../ui/Dialog';
import { Empty } from '../ui/Empty';
import { Facts } from '../ui/Facts';
import { Loaded } from '../ui/Loaded';
import { Section } from '../ui/Section';
import { TimeInBothZones } from '../ui/Time';
import { originOf } from './deadLetter';
import type { Part } from './hints';
import { keyOf, type Payload, textOf, valueOf } from './payload';
import { PayloadView } from './PayloadView';
import { Preview } from './Preview';
import { Timeline } from './Timeline';

const FIELD_CHARACTERS_MAX = 4_096;
const FIELD_BYTES_MAX = 1_024;

type Actions = (record: TopicRecord) => ComponentChildren;

/** Shows the record that the address names, if it names one. */
export function OpenRecord({ topic, actions }: { topic: string; actions?: Actions }) {
  const [, partition, offset] = /^(\d+)-(\d+)$/.exec(useParameter('record')) ?? [];
  if (!partition) return null;
  const position = { topic, partition: Number(partition), offset: Number(offset) };
  return (
    <Dialog
      title={`${topic}/${partition}/${offset}`}
      shape="drawer"
      onClose={() => redirect(withParameters({ record: null }))}
    >
      <StoredRecord key={`${partition}-${offset}`} position={position} actions={actions} />
    </Dialog>
  );
}

function StoredRecord({ position, actions }: { position: Position; actions?: Actions }) {
  // A record never changes. It can have 8 MiB, so it is not kept after the dialog has closed.
  const query = useQuery({ ...polled(readRecord(position), false), staleTime: 'static', gcTime: 0 });
  return (
    <Loaded query={query}>
      {({ records: [record] }) =>
        record?.offset === position.offset ? (
          <RecordDetails record={record} position={position} actions={actions} />
        ) : (
          <Empty title="No record at this offset">
            Retention or compaction has removed it, or it is not published yet.
          </Empty>
        )
      }
    </Loaded>
  );
}

const HEADER_COLUMNS: Column<TopicRecord['headers'][number]>[] = [
  { title: 'Name', cell: (header) => <code>{oneLine(header.key)}</code>, layout: 'wrap' },
  {
    title: 'Value',
    cell: (header) => <ShortPayload payload={valueOf(header)} part="header" />,
    layout: 'wrap',
  },
];

function RecordDetails({
  record,
  position,
  actions,
}: {
  record: TopicRecord;
  position: Position;
  actions?: Actions;
}) {
  const value = useMemo(() => valueOf(record), [record]);
  const decodedKey = record.key_decoded?.json;
  const origin = originOf(record);
  const trace = useQuery(traceAtQuery(origin ?? position));
  return (
    <>
      <div class="row">
        {actions?.(record)}
        <CopyButton label="Copy as curl" text={() => curl(readRecord(position))} />
        <CopyButton label="Copy link" text={() => location.href} />
      </div>
      <Facts
        facts={{
          Time: <TimeInBothZones at={record.timestamp_ms} />,
          Key: (
            <ShortPayload payload={decodedKey == null ? keyOf(record) : { text: decodedKey }} part="key" />
          ),
          'Key schema': record.key_decoded && <SchemaFact decoded={record.key_decoded} />,
          'Value schema': record.value_decoded && <SchemaFact decoded={record.value_decoded} />,
        }}
      />
      <Section title="Value">
        {value ? (
          <PayloadView
            payload={value}
            decoded={record.value_decoded?.json}
            fileName={`${position.topic}-${position.partition}-${position.offset}`}
          />
        ) : (
          <p class="muted">This record is a tombstone: it has no value.</p>
        )}
      </Section>
      {record.headers.length > 0 && (
        <Section title="Headers">
          <Grid
            label="Headers"
            rows={record.headers}
            columns={HEADER_COLUMNS}
            rowKey={(header) => record.headers.indexOf(header)}
          />
        </Section>
      )}
      <Section title={origin ? 'Trace of the original message' : 'Trace'}>
        <Loaded query={trace}>
          {({ messages }) => messages.map((message) => <Timeline trace={message} />)}
        </Loaded>
      </Section>
    </>
  );
}

function SchemaFact({ decoded: { schema_id: id, error } }: { decoded: Decoded }) {
  return (
    <>
      {id != null && <a href={links.schema(id)}>Schema {id}</a>}
      {error && <div>Not decoded. {sentence(error)}</div>}
    </>
  );
}

/** Text is shown as it is stored, because a search by key needs that form. */
function ShortPayload({ payload, part }: { payload: Payload | null; part: Part }) {
  const text = payload && textOf(payload);
  if (!text) return <Preview payload={payload} part={part} bytesMax={FIELD_BYTES_MAX} />;
  const isCut = text.length > FIELD_CHARACTERS_MAX;
  return (
    <code>
      <bdi>{visible(text.slice(0, FIELD_CHARACTERS_MAX))}</bdi>
      {isCut && '…'}
    </code>
  );
}
