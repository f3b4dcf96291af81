import type { Connector } from '../../api/connectors';
import { Charts, HistoryChart } from '../../charts/HistoryChart';
import { bytes, count, seconds } from '../../format/numbers';
import { sentence, visible } from '../../format/text';
import { links } from '../../routing/links';
import { type Column, numberColumn } from '../../table/column';
import { Grid } from '../../table/Grid';
import { Facts } from '../../ui/Facts';
import { Meter } from '../../ui/Meter';
import { Notice } from '../../ui/Notice';
import { Section } from '../../ui/Section';
import { Stat, Stats } from '../../ui/Stats';

type Copy = Connector['copies'][number];

// The estimate comes from the statistics of the database, which can be missing or old.
const COPY_COLUMNS: Column<Copy>[] = [
  { title: 'Table', value: (copy) => copy.table, layout: 'wrap' },
  {
    title: 'Rows',
    cell: ({ rows, rows_estimated: estimate }) =>
      rows < estimate ? (
        <Meter share={rows / estimate} label={`${count(rows)} of about ${count(estimate)}`} />
      ) : (
        count(rows)
      ),
  },
  numberColumn('Done in', (copy) => (copy.rows < copy.rows_estimated ? copy.done_in_seconds : null), seconds),
];

export function Progress({ connector }: { connector: Connector }) {
  const { name, state, detail, changes, copies, node } = connector;
  const code = (text: string | null | undefined) => text && <code>{visible(text)}</code>;
  return (
    <>
      {detail && (
        <Notice tone={state === 'failing' || state === 'stopped' ? 'critical' : 'neutral'}>
          {sentence(detail)} The <a href={links.connector(name, 'diagnosis')}>diagnosis</a> checks the
          database and suggests SQL.
        </Notice>
      )}
      {connector.warnings.map(({ property, message }) => (
        <Notice tone="warning">
          {code(property)} {sentence(message)}
        </Notice>
      ))}
      <Stats>
        <Stat
          label="Lag"
          value={seconds(connector.lag_seconds)}
          note={`${bytes(connector.lag_bytes)} of unread log`}
        />
        <Stat
          label="Retained log"
          value={bytes(connector.retained_wal_bytes)}
          note="on the disk of the database"
        />
        <Stat
          label="Transactions"
          value={count(changes?.transactions)}
          note={
            changes &&
            `${count(changes.inserts)} inserts, ${count(changes.updates)} updates, ${count(changes.deletes)} deletes`
          }
        />
        <Stat label="Copied rows" value={count(changes?.copied_rows)} />
        <Stat
          label="Dead-lettered"
          value={count(changes?.dead_lettered)}
          note={!!changes?.dead_lettered && <a href={links.topic(`${name}_errors`)}>Show records</a>}
        />
      </Stats>
      {copies.length > 0 && (
        <Section title="Initial copy">
          <Grid label="Initial copy" rows={copies} columns={COPY_COLUMNS} rowKey={(copy) => copy.table} />
        </Section>
      )}
      <Charts>
        <HistoryChart title="Lag" metric="connector_lag_seconds" name={name} unit="seconds" />
        <HistoryChart title="Unread log" metric="connector_lag_bytes" name={name} unit="bytes" />
      </Charts>
      <Facts
        facts={{
          'Replication slot': code(connector.slot),
          Publication: code(connector.publication),
          'Confirmed LSN': code(connector.confirmed_lsn),
          'Captured by': node != null && <a href={links.node(node)}>Node {node}</a>,
          Owner: code(connector.owner),
        }}
      />
    </>
  );
}
