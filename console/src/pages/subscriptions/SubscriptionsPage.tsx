import { useQuery } from '@tanstack/preact-query';
import { useVisibleCluster } from '../../api/cluster';
import { deadLetterTopic, isQueue, type Subscription, subscriptionsQuery } from '../../api/subscriptions';
import { ChangeButton } from '../../changes/ChangeButton';
import { count, seconds } from '../../format/numbers';
import { links } from '../../routing/links';
import { type Column, linkColumn, numberColumn, secondary, stateColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { workState } from '../workState';
import { subscriptionCreation } from './changes';

export const SUBSCRIPTION_COLUMNS: Column<Subscription>[] = [
  linkColumn('Subscription', (subscription) => subscription.name, links.subscription),
  stateColumn<Subscription>(workState),
  secondary(linkColumn('Topic', (subscription) => subscription.topic, links.topic)),
  secondary({
    title: 'Endpoint',
    value: (subscription) => (isQueue(subscription) ? 'none (queue)' : subscription.config.endpoint),
    layout: 'wrap',
  }),
  numberColumn('Lag', (subscription) => subscription.lag_messages, count),
  secondary(numberColumn('Oldest waiting', (subscription) => subscription.lag_seconds, seconds)),
];

export function useDeadLetterColumn(): Column<Subscription> {
  const waiting = new Map(
    useVisibleCluster().data?.dead_letters.map((letters) => [letters.topic, letters.waiting]),
  );
  return numberColumn<Subscription>('Dead letters', ({ name }) => waiting.get(deadLetterTopic(name)), count);
}

export function SubscriptionsPage() {
  const query = useQuery(subscriptionsQuery);
  const deadLetters = useDeadLetterColumn();
  return (
    <Page title="Subscriptions" actions={<ChangeButton look="primary" change={subscriptionCreation} />}>
      <Loaded query={query}>
        {(subscriptions) => (
          <Table
            label="Subscriptions"
            rows={subscriptions}
            columns={[...SUBSCRIPTION_COLUMNS, secondary(deadLetters)]}
            rowKey={(subscription) => subscription.name}
            defaultSort="subscription"
            empty={
              <Empty
                title="No subscriptions"
                command="flotilla subscription create billing --topic orders --endpoint https://example.com/hook"
              >
                A subscription posts the records of a topic to an HTTP endpoint, with retries. As a queue, it
                leases them to workers.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Page>
  );
}
