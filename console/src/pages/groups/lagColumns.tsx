import { useQuery } from '@tanstack/preact-query';
import type { GroupLag } from '../../api/cluster';
import { groupName, groupsQuery, isEncodedGroup } from '../../api/groups';
import { count, duration } from '../../format/numbers';
import { oneLine } from '../../format/text';
import { links } from '../../routing/links';
import { type Column, linkColumn, numberColumn, secondary, stateColumn } from '../../table/column';
import { groupState } from './state';

export const lagKey = (lag: GroupLag) => `${lag.topic}/${lag.group}`;

export function GroupLink({ id }: { id: string }) {
  const line = useQuery({ ...groupsQuery, enabled: isEncodedGroup(id) }).data?.find(
    ({ group }) => group === id,
  );
  return <a href={links.group(id)}>{oneLine(line ? groupName(line) : id, 255)}</a>;
}

export const LAG_COLUMNS: Column<GroupLag>[] = [
  { title: 'Group', value: (lag) => lag.group, cell: (lag) => <GroupLink id={lag.group} />, layout: 'wrap' },
  stateColumn((lag) => groupState(lag.members, [lag])),
  secondary(linkColumn('Topic', (lag) => lag.topic, links.topic)),
  secondary(numberColumn('Members', (lag) => lag.members, count)),
  numberColumn('Lag', (lag) => lag.records, count),
  numberColumn('Oldest unread', (lag) => lag.lag_ms, duration),
];
