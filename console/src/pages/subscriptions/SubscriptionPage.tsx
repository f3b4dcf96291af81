import { useQuery } from '@tanstack/preact-query';
import { isQueue, subscriptionQuery } from '../../api/subscriptions';
import { ChangeButton } from '../../changes/ChangeButton';
import { Settings } from '../../changes/Settings';
import { links } from '../../routing/links';
import type { Route } from '../../routing/route';
import { StateBadge } from '../../ui/Badge';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { Tabs } from '../../ui/Tabs';
import { workState } from '../workState';
import { endpointTest, pause, resumption, subscriptionDeletion, subscriptionSettings } from './changes';
import { DeadLetters } from './DeadLetters';
import { Delivery } from './Delivery';
import { Retries } from './Retries';
import { rewind } from './rewind';
import { QUEUE_SETTINGS, SUBSCRIPTION_SETTINGS } from './settingNotes';

export function SubscriptionPage({ section, name, tab }: Route) {
  const query = useQuery(subscriptionQuery(name));
  const { data } = query;
  const isInQueues = section === 'queues';
  const actions = data && (
    <>
      <ChangeButton change={subscriptionDeletion(data)} />
      <ChangeButton change={rewind(data)} />
      {!isQueue(data) && <ChangeButton change={endpointTest(data)} />}
      <ChangeButton change={data.config.paused === 'true' ? resumption(data) : pause(data)} />
    </>
  );
  return (
    <Page
      title={name}
      parent={
        isInQueues
          ? { title: 'Queues', href: links.queues }
          : { title: 'Subscriptions', href: links.subscriptions }
      }
      status={data && <StateBadge state={workState(data)} />}
      actions={actions}
    >
      <Loaded query={query}>
        {(subscription) => (
          <Tabs
            base={isInQueues ? links.queue(name) : links.subscription(name)}
            current={tab}
            tabs={[
              { id: '', title: 'Delivery', content: <Delivery subscription={subscription} /> },
              ...(isQueue(subscription)
                ? [{ id: 'retries', title: 'Retries', content: <Retries queue={subscription} /> }]
                : []),
              {
                id: 'dead-letters',
                title: 'Dead letters',
                content: <DeadLetters subscription={subscription} />,
              },
              {
                id: 'settings',
                title: 'Settings',
                content: (
                  <Settings
                    owner={subscriptionSettings(name)}
                    config={subscription.config}
                    notes={isQueue(subscription) ? QUEUE_SETTINGS : SUBSCRIPTION_SETTINGS}
                  />
                ),
              },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}
