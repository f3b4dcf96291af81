import { useQuery } from '@tanstack/preact-query';
import type { Bodies } from '../../api/call';
import { cancelVerification, startVerification, verificationQuery } from '../../api/connectors';
import type { Change } from '../../changes/change';
import { ChangeButton } from '../../changes/ChangeButton';
import { count, counted } from '../../format/numbers';
import { sentence } from '../../format/text';
import { type Column, numberColumn, secondary, stateColumn } from '../../table/column';
import { Grid } from '../../table/Grid';
import { StateBadge } from '../../ui/Badge';
import { Empty } from '../../ui/Empty';
import { CheckField } from '../../ui/Field';
import { Loaded } from '../../ui/Loaded';
import { Section } from '../../ui/Section';
import { Time } from '../../ui/Time';

const TABLE_COLUMNS: Column<Bodies['TableVerificationBody']>[] = [
  { title: 'Table', value: (row) => row.table, layout: 'wrap' },
  stateColumn((row) => row.outcome),
  numberColumn('Rows', (row) => row.counts.rows, count),
  numberColumn('Missing', (row) => row.counts.missing, count),
  numberColumn('Different', (row) => row.counts.different, count),
  numberColumn('Left over', (row) => row.counts.left_over, count),
  secondary(numberColumn('Unverified', (row) => row.counts.unverified, count)),
  secondary(numberColumn('Repaired', (row) => row.counts.repaired, count)),
  secondary({ title: 'Notes', value: (row) => row.notes.map(sentence).join(' '), layout: 'wrap' }),
];

const DIFFERENCE_COLUMNS: Column<Bodies['KeyDifferenceBody'] & { table: string }>[] = [
  { title: 'Table', value: (row) => row.table, layout: 'wrap' },
  { title: 'Key', value: (row) => row.key, layout: 'wrap' },
  { title: 'Difference', value: (row) => row.kind },
  { title: 'Fields', value: (row) => row.fields.join(', '), layout: 'wrap' },
];

export function Verification({ name }: { name: string }) {
  const query = useQuery(verificationQuery(name));
  const isRunning = query.data?.verification?.outcome === 'running';
  return (
    <Section
      title="Comparison of tables and topics"
      actions={<ChangeButton change={isRunning ? cancellation(name) : start(name)} />}
    >
      <Loaded query={query}>
        {({ verification }) =>
          verification ? (
            <Result verification={verification} />
          ) : (
            <Empty title="Not verified yet">
              Select “Verify” to compare each row with its newest record.
            </Empty>
          )
        }
      </Loaded>
    </Section>
  );
}

function Result({ verification }: { verification: Bodies['Verification'] }) {
  const { outcome, detail, tables, tables_omitted: omitted } = verification;
  const differences = tables.flatMap(({ table, differences }) =>
    differences.map((one) => ({ ...one, table })),
  );
  return (
    <>
      <p>
        <StateBadge state={outcome} /> Started <Time at={verification.started_at} />.{' '}
        {detail && sentence(detail)} {omitted > 0 && `The list leaves out ${counted(omitted, 'table')}.`}
      </p>
      {tables.length > 0 && (
        <Grid label="Tables" rows={tables} columns={TABLE_COLUMNS} rowKey={(row) => row.table} />
      )}
      {differences.length > 0 && (
        <Grid
          label="First differences"
          rows={differences}
          columns={DIFFERENCE_COLUMNS}
          rowKey={(row) => `${row.table} ${row.key}`}
        />
      )}
    </>
  );
}

function start(name: string): Change {
  return {
    verb: 'Verify',
    title: `Verify ${name}`,
    fields: <CheckField label="Repair the differences" name="repair" />,
    plan(form) {
      const repair = form.isChecked('repair');
      return {
        effect: (
          <p>
            This reads all tables of the connector and their topics.{' '}
            {repair
              ? 'It writes events that remove the differences, and consumers receive them.'
              : 'It repairs nothing.'}
          </p>
        ),
        call: startVerification(name, { repair }),
        report: () => `The verification of ${name} has begun.`,
      };
    },
  };
}

function cancellation(name: string): Change {
  return {
    verb: 'Stop verifying',
    title: `Stop the verification of ${name}`,
    plan: () => ({
      effect: <p>Repairs that are already written stay.</p>,
      call: cancelVerification(name),
      report: () => `Stopped the verification of ${name}.`,
    }),
  };
}
