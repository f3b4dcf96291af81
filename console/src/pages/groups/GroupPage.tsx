import { useQuery } from '@tanstack/preact-query';
import { type Group, groupName, groupQuery, groupsQuery, isEncodedGroup } from '../../api/groups';
import type { History } from '../../api/history';
import { ChangeButton } from '../../changes/ChangeButton';
import { Charts, HistoryChart } from '../../charts/HistoryChart';
import { highest } from '../../charts/lines';
import { count, knownSum, largest, seconds, UNKNOWN } from '../../format/numbers';
import { links } from '../../routing/links';
import type { Route } from '../../routing/route';
import { type Column, linkColumn, numberColumn, secondary } from '../../table/column';
import { Table } from '../../table/Table';
import { StateBadge } from '../../ui/Badge';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { Section } from '../../ui/Section';
import { Stat, Stats } from '../../ui/Stats';
import { FindingsAbout } from '../overview/Findings';
import { groupDeletion, offsetReset } from './changes';
import { groupState, totalLag } from './state';

type PartitionLag = Group['partitions'][number];
type Member = Group['members'][number];

const lagOf = ({ lag, lag_seconds: age }: PartitionLag) => ({ records: lag, lag_ms: age && age * 1_000 });

const PARTITION_COLUMNS: Column<PartitionLag>[] = [
  linkColumn('Topic', (lag) => lag.topic, links.topic),
  numberColumn('Partition', (lag) => lag.partition, count),
  {
    title: 'Committed offset',
    value: (lag) => lag.committed_offset,
    cell: (lag) => <CommittedOffset lag={lag} />,
    layout: 'number',
  },
  secondary(numberColumn('High watermark', (lag) => lag.high_watermark, count)),
  numberColumn('Lag', (lag) => lag.lag, count),
  secondary(numberColumn('Oldest unread', (lag) => lag.lag_seconds, seconds)),
  secondary({ title: 'Member', value: (lag) => lag.member, layout: 'wrap' }),
];

export function GroupPage({ name }: Route) {
  const query = useQuery(groupQuery(name));
  const group = query.data;
  const lines = useQuery({ ...groupsQuery, enabled: isEncodedGroup(name) }).data;
  const line = lines?.find((one) => one.group === name);
  const actions = group && (
    <>
      <ChangeButton change={groupDeletion(name)} />
      {group.partitions.length > 0 && <ChangeButton look="primary" change={offsetReset(group)} />}
    </>
  );
  return (
    <Page
      title={line ? groupName(line) : name}
      parent={{ title: 'Consumer groups', href: links.groups }}
      status={group && <StateBadge state={groupState(group.members.length, group.partitions.map(lagOf))} />}
      actions={actions}
    >
      <Loaded query={query}>{(group) => <GroupDetails group={group} />}</Loaded>
    </Page>
  );
}

function GroupDetails({ group }: { group: Group }) {
  const { group: name, partitions, members } = group;
  const topics = [...new Set(partitions.map((lag) => lag.topic))];
  const lacksAge = partitions.some((one) => one.lag && one.lag_seconds == null);
  // A single series is requested by its name. For several, the history has no better selection than the metric.
  const series = {
    name: topics.length === 1 ? `${name}/${topics[0]}` : undefined,
    select: (history: History) =>
      highest(history.series.filter((series) => topics.some((topic) => series.name === `${name}/${topic}`))),
  };
  return (
    <>
      <FindingsAbout kind="group" name={name} />
      <Stats>
        <Stat label="Lag" value={totalLag(partitions.map((lag) => lag.lag))} note="records" />
        <Stat
          label="Oldest unread record"
          value={lacksAge ? UNKNOWN : seconds(largest(partitions.map((lag) => lag.lag_seconds)))}
        />
        <Stat label="Members" value={count(members.length)} />
        <Stat label="Generation" value={count(group.generation)} note="grows with each rebalance" />
      </Stats>
      <Charts>
        <HistoryChart title="Lag in records" metric="group_lag_records" unit="count" {...series} />
        <HistoryChart
          title="Age of the oldest unread record"
          metric="group_lag_seconds"
          unit="seconds"
          {...series}
        />
      </Charts>
      <Section title="Partitions">
        <Table
          label="Partitions"
          rows={partitions}
          columns={PARTITION_COLUMNS}
          rowKey={(lag) => `${lag.topic}/${lag.partition}`}
          defaultSort="-lag"
          empty={<Empty title="No committed offsets">They appear when a member has processed records.</Empty>}
        />
      </Section>
      <Section title="Members">
        <Table
          id="members"
          label="Members"
          rows={members}
          columns={memberColumns(partitions)}
          rowKey={(member) => member.member}
          empty={
            <Empty title="No members">
              Start the consumers of this group. They continue at the committed offsets.
            </Empty>
          }
        />
      </Section>
    </>
  );
}

/** Links to the first unread record, which is the cause if a consumer is stuck on it. */
function CommittedOffset({ lag: { topic, partition, committed_offset: offset } }: { lag: PartitionLag }) {
  if (offset == null) return <>{UNKNOWN}</>;
  return (
    <a href={links.recordsFrom(topic, partition, offset)} title="Show the unread records">
      {count(offset)}
    </a>
  );
}

function memberColumns(partitions: PartitionLag[]): Column<Member>[] {
  const assigned = (member: Member) => partitions.filter((lag) => lag.member === member.member);
  return [
    { title: 'Member', value: (member) => member.member, layout: 'wrap' },
    { title: 'Client', value: (member) => member.client_name, layout: 'wrap' },
    numberColumn('Partitions', (member) => assigned(member).length, count),
    numberColumn('Lag', (member) => knownSum(assigned(member).map((lag) => lag.lag)), count),
  ];
}
