import { useQueries, useQuery } from '@tanstack/preact-query';
import type { Bodies } from '../api/call';
import { groupQuery, groupsQuery } from '../api/groups';
import { POLL_MS } from '../api/queries';
import { count, counted, knownSum } from '../format/numbers';
import { links } from '../routing/links';
import { type Column, numberColumn, secondary } from '../table/column';
import { Table } from '../table/Table';
import { Empty } from '../ui/Empty';
import { Loaded, Loading } from '../ui/Loaded';
import { Notice } from '../ui/Notice';
import { Page } from '../ui/Page';
import { GroupLink } from './groups/lagColumns';

/** Each group takes a request. */
const GROUPS_MAX = 100;

type Row = Bodies['MemberBody'] & { group: string; partitions: Bodies['LagBody'][] };

const COLUMNS: Column<Row>[] = [
  { title: 'Client', value: (row) => row.client_name, layout: 'wrap' },
  { title: 'Group', value: (row) => row.group, cell: (row) => <GroupLink id={row.group} />, layout: 'wrap' },
  secondary({ title: 'Member', value: (row) => row.member, layout: 'wrap' }),
  secondary(numberColumn('Partitions', (row) => row.partitions.length, count)),
  numberColumn('Lag', (row) => knownSum(row.partitions.map((partition) => partition.lag)), count),
];

export function ClientsPage() {
  return (
    <Page title="Clients">
      <p class="muted">
        The members of all consumer groups. The quotas under <a href={links.access}>Access</a> show what a
        principal uses.
      </p>
      <Loaded query={useQuery(groupsQuery)}>
        {(groups) => <Members groups={groups.filter((line) => line.members > 0).map((line) => line.group)} />}
      </Loaded>
    </Page>
  );
}

function Members({ groups }: { groups: string[] }) {
  const results = useQueries({
    queries: groups
      .slice(0, GROUPS_MAX)
      .map((group) => ({ ...groupQuery(group), refetchInterval: POLL_MS.list })),
  });
  if (results.some((result) => result.isPending)) return <Loading />;
  const described = results.flatMap(({ data, error }) => (data && !error ? [data] : []));
  const rows = described.flatMap(({ group, members, partitions }) =>
    members.map((one): Row => ({
      ...one,
      group,
      partitions: partitions.filter(({ member }) => member === one.member),
    })),
  );
  const missing = groups.length - described.length;
  return (
    <>
      {missing > 0 && (
        <Notice tone="warning">
          The members of {counted(missing, 'group')} are missing. This page reads up to {GROUPS_MAX} groups,
          and leaves out those that do not answer.
        </Notice>
      )}
      <Table
        label="Clients"
        rows={rows}
        columns={COLUMNS}
        rowKey={(row) => `${row.group}/${row.member}`}
        defaultSort="-lag"
        empty={missing === 0 && <Empty title="No consumers">A client appears when it joins a group.</Empty>}
      />
    </>
  );
}
