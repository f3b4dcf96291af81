import { useQuery } from '@tanstack/preact-query';
import { useMemo } from 'preact/hooks';
import { clusterQuery, type Partition, partitionsQuery } from '../../api/cluster';
import { queryClient } from '../../api/queries';
import { isInternal } from '../../api/topics';
import { bytes, count } from '../../format/numbers';
import { links } from '../../routing/links';
import { redirect, useParameter, withParameters } from '../../routing/location';
import { type Column, linkColumn, numberColumn, secondary, stateColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Badge } from '../../ui/Badge';
import { Choice } from '../../ui/Choice';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';

const COLUMNS: Column<Partition>[] = [
  {
    title: 'Partition',
    value: ({ partition }) => partition,
    cell: ({ topic, partition }) => (
      <a href={`${links.topic(topic)}?partition=${partition}`}>Partition {partition}</a>
    ),
  },
  stateColumn(partitionState),
  secondary({ title: 'Leader', value: (partition) => partition.leader }),
  secondary({
    title: 'Replicas',
    value: (partition) => partition.replicas.map(({ node }) => node).join(' '),
    cell: (partition) => <Replicas partition={partition} />,
  }),
  secondary(numberColumn('Log start offset', (partition) => partition.log_start_offset, count)),
  secondary(numberColumn('High watermark', (partition) => partition.high_watermark, count)),
  secondary(numberColumn('On disk', (partition) => partition.stored_bytes, bytes)),
];

const COLUMNS_WITH_TOPIC: Column<Partition>[] = [
  linkColumn('Topic', (partition) => partition.topic, links.topic),
  ...COLUMNS,
];

const VIEWS = {
  '': {
    title: 'Own topics',
    empty: 'No partitions',
    includes: (partition: Partition) => !isInternal(partition.topic),
  },
  internal: {
    title: 'Internal',
    empty: 'No internal partitions',
    includes: (partition: Partition) => isInternal(partition.topic),
  },
  unhealthy: {
    title: 'Unhealthy or moving',
    empty: 'All partitions are healthy',
    includes: (partition: Partition) => partitionState(partition) !== 'healthy',
  },
};

/** The partitions of a topic, of a node, or of the cluster. */
export function Partitions({ topic, node }: { topic?: string; node?: string }) {
  const query = useQuery(partitionsQuery({ topic, node }));
  const show = useParameter('show');
  const view = show === 'internal' || show === 'unhealthy' ? show : '';
  const rows = useMemo(
    () => query.data?.partitions.filter((partition) => topic || VIEWS[view].includes(partition)) ?? [],
    [query.data, view],
  );
  const views = (
    <Choice
      label="Partitions to show"
      options={Object.entries(VIEWS).map(([id, { title }]) => [id, title])}
      value={view}
      onChange={(show) => redirect(withParameters({ show, page: null }))}
    />
  );
  return (
    <Loaded query={query}>
      {() => (
        <Table
          label="Partitions"
          rows={rows}
          columns={topic ? COLUMNS : COLUMNS_WITH_TOPIC}
          rowKey={(partition) => `${partition.topic}/${partition.partition}`}
          tools={topic ? undefined : views}
          empty={<Empty title={VIEWS[view].empty} />}
        />
      )}
    </Loaded>
  );
}

function partitionState(partition: Partition): string {
  if (partition.leader == null) return 'leaderless';
  if (partition.under_replicated) return 'under-replicated';
  return partition.moving_to.length > 0 ? 'moving' : 'healthy';
}

function Replicas({ partition }: { partition: Partition }) {
  // An idle replica has no lag even if its node is down.
  const nodes = queryClient.getQueryData(clusterQuery.queryKey)?.nodes;
  const isDown = (id: number) => nodes?.some((node) => node.id === id && !node.up);
  return (
    <span class="replicas">
      {partition.replicas.map(({ node, lag_entries: lag }) => {
        if (isDown(node)) return <Badge tone="critical">{node}: down</Badge>;
        if (!partition.under_replicated || node === partition.leader || lag === 0) return <span>{node}</span>;
        return (
          <Badge tone="warning">
            {node}: {lag == null ? 'no contact' : `${count(lag)} entries behind`}
          </Badge>
        );
      })}
      {partition.moving_to.length > 0 && (
        <Badge tone="neutral">moving to {partition.moving_to.join(', ')}</Badge>
      )}
    </span>
  );
}
