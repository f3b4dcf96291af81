import type { GroupLag } from '../../api/cluster';
import { count, duration } from '../../format/numbers';
import { links } from '../../routing/links';
import { type Column, linkColumn, numberColumn, secondary } from '../../table/column';

export const lagKey = (lag: GroupLag) => `${lag.topic}/${lag.group}`;

export const LAG_COLUMNS: Column<GroupLag>[] = [
  linkColumn('Group', (lag) => lag.group, links.group),
  secondary(linkColumn('Topic', (lag) => lag.topic, links.topic)),
  secondary(numberColumn('Members', (lag) => lag.members, count)),
  numberColumn('Lag', (lag) => lag.records, count),
  numberColumn('Oldest unread', (lag) => lag.lag_ms, duration),
];
