import { useQuery } from '@tanstack/preact-query';
import type { Bodies } from '../../api/call';
import { leasesQuery, type Subscription } from '../../api/subscriptions';
import { count, sum } from '../../format/numbers';
import { links } from '../../routing/links';
import { type Column, numberColumn, secondary, timeColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Section } from '../../ui/Section';

type Worker = Bodies['QueueWorker'];
type Lease = Bodies['QueueLease'];

const WORKER_COLUMNS: Column<Worker>[] = [
  { title: 'Worker', value: (worker) => worker.name, layout: 'wrap' },
  numberColumn('Leased messages', (worker) => worker.leased_messages, count),
  numberColumn('Waiting calls', (worker) => worker.waiting_calls, count),
];

/** Which worker of a queue holds which message. */
export function Workers({ queue: { name, topic } }: { queue: Subscription }) {
  const query = useQuery(leasesQuery(name));
  return (
    <Section title="Workers">
      <Loaded query={query}>
        {({ workers, leases }) => (
          <div class="stack">
            <Table
              id="workers"
              label="Workers"
              rows={workers}
              columns={WORKER_COLUMNS}
              rowKey={(worker) => worker.name}
              empty={
                <Empty title="No workers" command={`flotilla subscription receive ${name}`}>
                  A worker appears here while it holds messages or waits for them.
                </Empty>
              }
            />
            {leases.length < sum(workers.map((worker) => worker.leased_messages)) && (
              <p class="muted">Only the {count(leases.length)} oldest leases are listed.</p>
            )}
            {leases.length > 0 && (
              <Table
                id="leases"
                label="Leases"
                rows={leases}
                columns={leaseColumns(topic)}
                rowKey={({ partition, offset, leased_at: at }) => `${partition}/${offset}/${at}`}
                empty={null}
              />
            )}
          </div>
        )}
      </Loaded>
    </Section>
  );
}

function leaseColumns(topic: string): Column<Lease>[] {
  return [
    {
      title: 'Message',
      value: ({ partition, offset }) => `${partition}/${offset}`,
      cell: ({ partition, offset }) => (
        <a href={links.record(topic, partition, offset)}>
          {partition}/{offset}
        </a>
      ),
    },
    { title: 'Worker', value: (lease) => lease.worker, layout: 'wrap' },
    secondary(numberColumn('Attempt', (lease) => lease.attempt, count)),
    secondary(timeColumn('Leased', (lease) => lease.leased_at)),
    timeColumn('Expires', (lease) => lease.expires_at),
  ];
}
