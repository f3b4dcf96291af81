import { useQuery } from '@tanstack/preact-query';
import type { Bodies } from '../../api/call';
import { deadLetterTopic, retriesQuery, startRetries, type Subscription } from '../../api/subscriptions';
import type { Change } from '../../changes/change';
import { ChangeButton } from '../../changes/ChangeButton';
import { count, counted } from '../../format/numbers';
import { links } from '../../routing/links';
import { actionsColumn, type Column, numberColumn, secondary, timeColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Section } from '../../ui/Section';
import { alterRight } from './changes';

type Retry = Bodies['WaitingRetry'];

/** The messages of a queue that wait for a backoff, or that a worker has deferred. */
export function Retries({ queue }: { queue: Subscription }) {
  const query = useQuery(retriesQuery(queue.name));
  return (
    <Loaded query={query}>
      {({ retries, total }) => (
        <Section
          title="Waiting retries"
          actions={total > 0 && <ChangeButton change={retryStart(queue.name)} />}
        >
          {retries.length < total && (
            <p class="muted">
              Only the first {count(retries.length)} of {count(total)} are listed.{' '}
              <code>flotilla subscription retries {queue.name}</code> lists the others.
            </p>
          )}
          <Table
            label="Waiting retries"
            rows={retries}
            columns={retryColumns(queue)}
            rowKey={(retry) => retry.position}
            empty={
              <Empty title="No waiting retries">
                A message waits here after a failed attempt, or when a worker defers it.
              </Empty>
            }
          />
        </Section>
      )}
    </Loaded>
  );
}

function retryColumns({ name, topic }: Subscription): Column<Retry>[] {
  return [
    {
      title: 'Message',
      value: (retry) => retry.position,
      cell: ({ position, partition, offset, redriven }) => (
        <a href={links.record(redriven ? deadLetterTopic(name) : topic, partition, offset)}>{position}</a>
      ),
    },
    secondary(numberColumn('Used attempts', (retry) => retry.attempts, count)),
    secondary(timeColumn('First attempt', (retry) => retry.first_attempt_at)),
    timeColumn('Due', (retry) => retry.due_at),
    actionsColumn(({ position }) => <ChangeButton look="small" change={retryStart(name, position)} />),
  ];
}

/** Without a position, it starts all retries. */
function retryStart(name: string, position?: string): Change<Bodies['StartedRetriesBody']> {
  const messages = position ? `the message ${position}` : 'all waiting messages';
  return {
    verb: position ? 'Retry now' : 'Retry all now',
    title: `Retry ${messages} of ${name}`,
    right: alterRight(name),
    plan: () => ({
      effect: <p>Workers can receive {messages} at once. A further failure uses an attempt, as usual.</p>,
      call: startRetries(name, position ? { positions: [position] } : { all: true }),
      report: ({ started }) => `Made ${counted(started, 'message')} due.`,
    }),
  };
}
