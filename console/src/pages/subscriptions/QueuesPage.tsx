import { useQuery } from '@tanstack/preact-query';
import { isQueue, type Subscription, subscriptionsQuery } from '../../api/subscriptions';
import { ChangeButton } from '../../changes/ChangeButton';
import { count, seconds } from '../../format/numbers';
import { links } from '../../routing/links';
import { type Column, linkColumn, numberColumn, secondary, stateColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { workState } from '../workState';
import { queueCreation } from './changes';
import { useDeadLetterColumn } from './SubscriptionsPage';

export const QUEUE_COLUMNS: Column<Subscription>[] = [
  linkColumn('Queue', (queue) => queue.name, links.queue),
  stateColumn<Subscription>(workState),
  secondary(linkColumn('Topic', (queue) => queue.topic, links.topic)),
  numberColumn('Due', (queue) => queue.due_messages, count),
  secondary(numberColumn('Leased', (queue) => queue.leased_messages, count)),
  secondary(numberColumn('Delayed', (queue) => queue.delayed_messages, count)),
  secondary(numberColumn('Oldest waiting', (queue) => queue.lag_seconds, seconds)),
];

export function QueuesPage() {
  const query = useQuery(subscriptionsQuery);
  const deadLetters = useDeadLetterColumn();
  return (
    <Page title="Queues" actions={<ChangeButton look="primary" change={queueCreation} />}>
      <Loaded query={query}>
        {(subscriptions) => (
          <Table
            label="Queues"
            rows={subscriptions.filter(isQueue)}
            columns={[...QUEUE_COLUMNS, secondary(deadLetters)]}
            rowKey={(queue) => queue.name}
            defaultSort="queue"
            empty={
              <Empty
                title="No queues"
                command="flotilla subscription create thumbnails --topic uploads --pull"
              >
                A queue leases the records of a topic to workers, with retries and dead letters.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Page>
  );
}
