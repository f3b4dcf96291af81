import { useQuery } from '@tanstack/preact-query';
import { clusterQuery } from '../../api/cluster';
import { Charts, HistoryChart } from '../../charts/HistoryChart';
import { total } from '../../charts/lines';
import { count } from '../../format/numbers';
import { Table } from '../../table/Table';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { Section } from '../../ui/Section';
import { Stat, Stats } from '../../ui/Stats';
import { NODE_COLUMNS, nodeRows } from './nodeColumns';
import { Partitions } from './Partitions';

export function NodesPage() {
  return (
    <Page title="Nodes">
      <Loaded query={useQuery(clusterQuery)}>
        {({ nodes, partitions, metadata_leader: leader }) => (
          <>
            <Stats>
              <Stat
                label="Metadata leader"
                value={leader == null ? 'none' : `Node ${leader}`}
                tone={leader == null && 'critical'}
              />
              <Stat label="Partitions" value={count(partitions.total)} note="with internal ones" />
              <Stat
                label="Without a leader"
                value={count(partitions.leaderless)}
                tone={partitions.leaderless > 0 && 'critical'}
              />
              <Stat
                label="Under-replicated"
                value={count(partitions.under_replicated)}
                tone={partitions.under_replicated > 0 && 'warning'}
                note={partitions.leaderless > 0 && 'of those with a leader'}
              />
              <Stat label="Moving" value={count(partitions.moving)} />
            </Stats>
            <Table
              id="nodes"
              label="Nodes"
              rows={nodeRows(nodes)}
              columns={NODE_COLUMNS}
              rowKey={(node) => node.id}
              empty={null}
            />
            <p class="muted">
              Replicas include those of the coordinators of groups, which are not partitions.
            </p>
          </>
        )}
      </Loaded>
      <Section title="Partitions">
        <Partitions />
      </Section>
      <Charts>
        <HistoryChart
          title="Nodes down"
          metric="nodes_down"
          unit="count"
          select={(history) => [total(history, history.series, 'Nodes')]}
        />
        <HistoryChart
          title="Under-replicated partitions"
          metric="under_replicated_partitions"
          unit="count"
          select={(history) => [total(history, history.series, 'Partitions')]}
        />
      </Charts>
    </Page>
  );
}
