import { useQuery } from '@tanstack/preact-query';
import { type Cluster, clusterQuery } from '../../api/cluster';
import type { History } from '../../api/history';
import { hasCode } from '../../api/problem';
import { isInternal } from '../../api/topics';
import { Charts, HistoryChart } from '../../charts/HistoryChart';
import { highest, LINES_MAX, total } from '../../charts/lines';
import { bytes, count, counted, duration, largest, sum } from '../../format/numbers';
import { links } from '../../routing/links';
import { Grid } from '../../table/Grid';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { Section } from '../../ui/Section';
import { Stat, Stats } from '../../ui/Stats';
import { Time } from '../../ui/Time';
import { LAG_COLUMNS, lagKey } from '../groups/lagColumns';
import { NODE_SUMMARY_COLUMNS, nodeRows } from '../nodes/nodeColumns';
import { Archive } from './Archive';
import { Findings } from './Findings';
import { Queues } from './Queues';

const LAGS_SHOWN = 5;
/** More than the chart shows, because internal topics can be among the largest. */
const SERIES_LOADED = 20;

export function OverviewPage() {
  const query = useQuery(clusterQuery);
  const updated = query.data && (
    <span class="muted">
      As of <Time at={query.data.taken_at_ms} />
    </span>
  );
  return (
    <Page title="Overview" actions={updated}>
      {hasCode(query.error, 'PERMISSION_DENIED') ? (
        <Empty title="Start with your topics">
          Open your <a href={links.topics}>topics</a>, <a href={links.groups}>groups</a>,{' '}
          <a href={links.queues}>queues</a> or <a href={links.subscriptions}>subscriptions</a>. The overview
          of the whole cluster needs the access rule <code>describe cluster</code>.
        </Empty>
      ) : (
        <Loaded query={query}>{(cluster) => <Overview cluster={cluster} />}</Loaded>
      )}
    </Page>
  );
}

function Overview({ cluster }: { cluster: Cluster }) {
  const hasTopics = cluster.topics.some((topic) => !isInternal(topic.name));
  const lags = cluster.lags
    .filter((lag) => lag.records && !isInternal(lag.topic))
    .sort((a, b) => (b.lag_ms ?? 0) - (a.lag_ms ?? 0));
  return (
    <>
      <Findings findings={cluster.findings} />
      <Figures cluster={cluster} />
      {hasTopics ? (
        <Charts>
          <HistoryChart
            title="Records published"
            metric="topic_records_per_second"
            unit="rate"
            top={SERIES_LOADED}
            select={throughputLines}
          />
          <HistoryChart
            title="Lag of groups, in records"
            metric="group_lag_records"
            top={SERIES_LOADED}
            select={({ series }) => highest(series.filter(({ name }) => !isInternal(name)))}
            unit="count"
          />
        </Charts>
      ) : (
        <Empty title="No topics yet">
          <a href={links.topics}>Create a topic</a>, and publish a first record to it.
        </Empty>
      )}
      {lags.length > 0 && (
        <Section title="Largest lag" actions={<a href={links.groups}>All groups</a>}>
          <Grid label="Largest lag" rows={lags.slice(0, LAGS_SHOWN)} columns={LAG_COLUMNS} rowKey={lagKey} />
        </Section>
      )}
      <Queues />
      <Section title="Nodes" actions={<a href={links.nodes}>Nodes and partitions</a>}>
        <Grid
          label="Nodes"
          rows={nodeRows(cluster.nodes)}
          columns={NODE_SUMMARY_COLUMNS}
          rowKey={(node) => node.id}
        />
      </Section>
      <Archive />
    </>
  );
}

function Figures({ cluster: { nodes, topics, partitions, lags } }: { cluster: Cluster }) {
  const up = nodes.filter((node) => node.up).length;
  const ownTopics = topics.filter((topic) => !isInternal(topic.name));
  // Only the leader of a partition knows its size.
  const isComplete = topics.every((topic) => topic.records != null) && partitions.leaderless === 0;
  const { total, leaderless, under_replicated: underReplicated } = partitions;
  return (
    <Stats>
      <Stat label="Nodes up" value={`${up} of ${nodes.length}`} tone={up < nodes.length && 'critical'} />
      <Stat
        label="Topics"
        value={count(ownTopics.length)}
        note={`${isComplete ? '' : 'at least '}${counted(sum(ownTopics.map((topic) => topic.records)), 'record')}`}
      />
      <Stat
        label="All partitions"
        value={count(total)}
        tone={leaderless > 0 ? 'critical' : underReplicated > 0 && 'warning'}
        note={
          leaderless > 0
            ? `${count(leaderless)} without a leader`
            : underReplicated > 0
              ? `${count(underReplicated)} under-replicated`
              : 'all replicated'
        }
      />
      <Stat
        label="Stored"
        value={`${isComplete ? '' : '≥ '}${bytes(sum(topics.map((topic) => topic.stored_bytes)))}`}
        note="on disk, in one replica"
      />
      <Stat
        label="Oldest unread record"
        value={duration(largest(lags.map((lag) => lag.lag_ms)))}
        note={
          lags.some((lag) => lag.records != null) &&
          `${isComplete ? '' : 'at least '}${counted(sum(lags.map((lag) => lag.records)), 'record')} of lag`
        }
      />
    </Stats>
  );
}

function throughputLines(history: History) {
  const topics = history.series.filter((series) => !isInternal(series.name));
  return topics.length === 1
    ? topics
    : [total(history, topics, 'All topics'), ...highest(topics, LINES_MAX - 2)];
}
