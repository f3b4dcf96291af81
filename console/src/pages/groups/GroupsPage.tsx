import { useQuery } from '@tanstack/preact-query';
import type { Bodies } from '../../api/call';
import { type GroupLag, useVisibleCluster } from '../../api/cluster';
import { groupName, groupsQuery } from '../../api/groups';
import { count, duration, knownSum, largest, UNKNOWN } from '../../format/numbers';
import { oneLine } from '../../format/text';
import { links } from '../../routing/links';
import { type Column, numberColumn, secondary, stateColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { groupState, totalLag } from './state';

type Row = Bodies['GroupLine'] & { lags?: GroupLag[] };

const COLUMNS: Column<Row>[] = [
  {
    title: 'Group',
    value: groupName,
    cell: (row) => <a href={links.group(row.group)}>{oneLine(groupName(row), 255)}</a>,
    layout: 'wrap',
  },
  stateColumn((row) => groupState(row.members, row.lags)),
  secondary({
    title: 'Topics',
    value: (row) => row.lags?.map((lag) => lag.topic).join(', '),
    layout: 'wrap',
  }),
  secondary(numberColumn('Members', (row) => row.members, count)),
  {
    title: 'Lag',
    value: (row) => row.lags && knownSum(row.lags.map((lag) => lag.records)),
    cell: (row) => (row.lags ? totalLag(row.lags.map((lag) => lag.records)) : UNKNOWN),
    layout: 'number',
  },
  secondary(
    numberColumn('Oldest unread', (row) => row.lags && largest(row.lags.map((lag) => lag.lag_ms)), duration),
  ),
];

export function GroupsPage() {
  const query = useQuery(groupsQuery);
  const lags = Map.groupBy(useVisibleCluster().data?.lags ?? [], (lag) => lag.group);
  return (
    <Page title="Consumer groups">
      <Loaded query={query}>
        {(groups) => (
          <Table
            label="Groups"
            rows={groups.map((group): Row => ({ ...group, lags: lags.get(group.group) }))}
            columns={COLUMNS}
            rowKey={(row) => row.group}
            defaultSort="-lag"
            empty={
              <Empty title="No consumer groups" command="flotilla consume orders --group billing">
                A group appears when its first member joins:
              </Empty>
            }
          />
        )}
      </Loaded>
    </Page>
  );
}
