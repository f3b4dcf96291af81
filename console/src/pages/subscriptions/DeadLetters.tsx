import { useQuery } from '@tanstack/preact-query';
import { useVisibleCluster } from '../../api/cluster';
import { hasCode } from '../../api/problem';
import { POLL_MS, polled } from '../../api/queries';
import { searchRecords, type TopicRecord } from '../../api/records';
import { deadLetterTopic, type Subscription } from '../../api/subscriptions';
import { ChangeButton } from '../../changes/ChangeButton';
import { count, counted } from '../../format/numbers';
import { oneLine } from '../../format/text';
import { answerOf, reasonOf } from '../../records/deadLetter';
import { RecordBrowser } from '../../records/RecordBrowser';
import type { RecordColumn } from '../../records/RecordGrid';
import { withParameters } from '../../routing/location';
import { actionsColumn, type Column, numberColumn, secondary, timeColumn } from '../../table/column';
import { Grid } from '../../table/Grid';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Notice } from '../../ui/Notice';
import { Section } from '../../ui/Section';
import { redrive, redriveOne } from './redrive';

const SAMPLE_RECORDS = 200;
const CAUSES_SHOWN = 8;

/** Dead letters that failed in the same way, newest first. */
type Cause = [TopicRecord, ...TopicRecord[]];

export const REASON_COLUMN: RecordColumn = {
  title: 'Reason',
  cell: (record) => <span class="clipped">{oneLine(reasonOf(record))}</span>,
  secondary: true,
};

const NO_DEAD_LETTERS = (
  <Empty title="No dead letters">A message appears here when its last attempt has failed.</Empty>
);

export function DeadLetters({ subscription }: { subscription: Subscription }) {
  const { name, open_requests: requests, held_dead_letters: held } = subscription;
  const topic = deadLetterTopic(name);
  const sample = useQuery(polled(searchRecords(topic, { limit: SAMPLE_RECORDS }), POLL_MS.list));
  const waiting = useVisibleCluster().data?.dead_letters.find((letters) => letters.topic === topic)?.waiting;
  if (hasCode(sample.error, 'UNKNOWN_TOPIC')) return NO_DEAD_LETTERS;
  return (
    <Loaded query={sample}>
      {({ records }) =>
        records.length === 0 ? (
          NO_DEAD_LETTERS
        ) : (
          <>
            {requests.length > 0 && <Notice tone="neutral">A redrive or rewind is in progress.</Notice>}
            {!!held && (
              <Notice tone="warning">
                Redrives leave out {counted(held, 'message')} that failed after too many redrives.{' '}
                <code>flotilla subscription redrive {name} --force</code> includes them.
              </Notice>
            )}
            <Section
              title={`Causes of the newest ${counted(records.length, 'dead letter')}`}
              actions={
                <>
                  {waiting != null && <span class="muted">{count(waiting)} not redriven yet</span>}
                  <ChangeButton look="primary" change={redrive(subscription)} />
                </>
              }
            >
              <Grid
                label="Causes"
                rows={causesOf(records)}
                columns={causeColumns(subscription)}
                rowKey={([newest]) => causeFilter(newest)}
              />
            </Section>
            <Section title={`Records of ${topic}`}>
              <p class="muted">
                A dead letter stays here after its redrive. Its trace shows whether it was delivered.
              </p>
              <RecordBrowser
                topic={topic}
                empty={NO_DEAD_LETTERS}
                extraColumns={[REASON_COLUMN]}
                actions={(record) => <ChangeButton change={redriveOne(subscription, record)} />}
              />
            </Section>
          </>
        )
      }
    </Loaded>
  );
}

function causesOf(records: TopicRecord[]): Cause[] {
  const causes = [...Map.groupBy(records, causeFilter).values()] as Cause[];
  return causes.sort((a, b) => b.length - a.length).slice(0, CAUSES_SHOWN);
}

/** An expression that selects the dead letters with the same cause. A JSON string is also a string of CEL. */
function causeFilter(record: TopicRecord): string {
  return `headers["dead-letter-reason"] == ${JSON.stringify(reasonOf(record))}`;
}

function causeColumns(subscription: Subscription): Column<Cause>[] {
  return [
    {
      title: 'Reason',
      cell: ([newest]) => (
        <a href={withParameters({ filter: causeFilter(newest) })}>{oneLine(reasonOf(newest)) || 'unknown'}</a>
      ),
      layout: 'wrap',
    },
    secondary({
      title: 'Latest response',
      cell: ([newest]) => <code>{oneLine(answerOf(newest))}</code>,
      layout: 'wrap',
    }),
    secondary(timeColumn('Latest', ([newest]) => newest.timestamp_ms)),
    numberColumn('Count', (cause) => cause.length, count),
    actionsColumn(([newest]) => (
      <ChangeButton look="small" label="Redrive these" change={redrive(subscription, causeFilter(newest))} />
    )),
  ];
}
