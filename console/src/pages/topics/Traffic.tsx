import { useQuery } from '@tanstack/preact-query';
import { useVisibleCluster } from '../../api/cluster';
import { subscriptionsQuery } from '../../api/subscriptions';
import { Charts, HistoryChart } from '../../charts/HistoryChart';
import { highest } from '../../charts/lines';
import { links } from '../../routing/links';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Section } from '../../ui/Section';
import { LAG_COLUMNS, lagKey } from '../groups/lagColumns';
import { SUBSCRIPTION_COLUMNS } from '../subscriptions/SubscriptionsPage';

/** How much is published to a topic, and who reads it. */
export function Traffic({ topic }: { topic: string }) {
  const withoutTopic = ({ title }: { title: string }) => title !== 'Topic';
  return (
    <>
      <Charts>
        <HistoryChart title="Records published" metric="topic_records_per_second" name={topic} unit="rate" />
        <HistoryChart
          title="Lag of groups, in records"
          metric="group_lag_records"
          unit="count"
          select={({ series }) => highest(series.filter(({ name }) => name.endsWith(`/${topic}`)))}
        />
      </Charts>
      <Section title="Consumer groups">
        <Loaded query={useVisibleCluster()}>
          {({ lags }) => (
            <Table
              id="groups"
              label="Groups"
              rows={lags.filter((lag) => lag.topic === topic)}
              columns={LAG_COLUMNS.filter(withoutTopic)}
              rowKey={lagKey}
              defaultSort="-lag"
              empty={
                <Empty
                  title="No group reads this topic"
                  command={`flotilla consume ${topic} --group billing`}
                />
              }
            />
          )}
        </Loaded>
      </Section>
      <Section title="Subscriptions">
        <Loaded query={useQuery(subscriptionsQuery)}>
          {(subscriptions) => (
            <Table
              id="subscriptions"
              label="Subscriptions"
              rows={subscriptions.filter((subscription) => subscription.topic === topic)}
              columns={SUBSCRIPTION_COLUMNS.filter(withoutTopic)}
              rowKey={(subscription) => subscription.name}
              empty={
                <Empty title="No subscriptions">
                  <a href={links.subscriptions}>Create one</a> to post the records to an HTTP endpoint.
                </Empty>
              }
            />
          )}
        </Loaded>
      </Section>
    </>
  );
}
