import { useQuery } from '@tanstack/preact-query';
import type { Bodies } from '../../api/call';
import { type Cluster, useVisibleCluster } from '../../api/cluster';
import { isInternal, topicsQuery } from '../../api/topics';
import { ChangeButton } from '../../changes/ChangeButton';
import { count, duration, perSecond } from '../../format/numbers';
import { links } from '../../routing/links';
import { redirect, useParameter, withParameters } from '../../routing/location';
import { type Column, linkColumn, numberColumn, secondary, stateColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Choice } from '../../ui/Choice';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { topicCreation } from './changes';
import { Policy, Size, useHealth, useRate } from './vitals';

type Row = Bodies['TopicLine'];

export function TopicsPage() {
  const query = useQuery(topicsQuery);
  // The list works without the right to describe the cluster. It then has no sizes.
  const cluster = useVisibleCluster().data;
  const health = useHealth(cluster);
  const rate = useRate();
  const show = useParameter('show') === 'internal' ? 'internal' : '';
  const views = (
    <Choice
      label="Topics to show"
      options={[
        ['', 'Own topics'],
        ['internal', 'Internal'],
      ]}
      value={show}
      onChange={(show) => redirect(withParameters({ show, page: null }))}
    />
  );
  return (
    <Page title="Topics" actions={<ChangeButton look="primary" change={topicCreation} />}>
      <Loaded query={query}>
        {(topics) => (
          <Table
            label="Topics"
            rows={topics.filter((topic) => isInternal(topic.name) === (show === 'internal'))}
            columns={columns(cluster, health, rate)}
            rowKey={(topic) => topic.name}
            defaultSort="topic"
            tools={views}
            empty={
              <Empty title="No topics" command="flotilla topic create orders">
                Select “Create topic”, or use the command line:
              </Empty>
            }
          />
        )}
      </Loaded>
    </Page>
  );
}

function columns(
  cluster: Cluster | undefined,
  health: (topic: string) => string,
  rate: (topic: string) => number | null,
): Column<Row>[] {
  const sizes = new Map(cluster?.topics.map((topic) => [topic.name, topic]));
  return [
    linkColumn('Topic', (topic) => topic.name, links.topic),
    stateColumn((topic) => health(topic.name)),
    secondary(numberColumn('Rate', (topic) => rate(topic.name), perSecond)),
    numberColumn('Records', (topic) => sizes.get(topic.name)?.records, count),
    {
      title: 'Size',
      value: (topic) => sizes.get(topic.name)?.stored_bytes,
      cell: (topic) => <Size topic={topic.name} storedBytes={sizes.get(topic.name)?.stored_bytes} />,
      layout: 'number',
    },
    secondary(numberColumn('Oldest record', (topic) => sizes.get(topic.name)?.age_ms || null, duration)),
    secondary({
      title: 'Policy',
      showsTitle: true,
      cell: (topic) => <Policy topic={topic.name} />,
      layout: 'wrap',
    }),
    secondary(numberColumn('Partitions', (topic) => topic.partitions, count)),
    secondary(numberColumn('Replicas', (topic) => topic.replication_factor, count)),
  ];
}
