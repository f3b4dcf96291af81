import { type Bodies, get, path, write } from './call';
import { POLL_MS, polled, polledList } from './queries';

export type Group = Bodies['GroupBody'];

export const groupsQuery = polledList(
  '/v1/groups',
  (page: Bodies['GroupsBody']) => page.groups,
  POLL_MS.list,
);

/** The id that Kafka's clients use. Links and calls use `group`, which can be an escaped or shortened form of it. */
export const groupName = (line: Bodies['GroupLine']) => line.name || line.group;
export const isEncodedGroup = (id: string) => /\.(escaped|shortened)$/.test(id);

export const describeGroup = (name: string) => get<Group>(path`/v1/groups/${name}`);
export const groupQuery = (name: string) => polled(describeGroup(name), POLL_MS.detail);

export const setOffsets = (name: string, offsets: Bodies['OffsetBody'][]) =>
  write('PUT', path`/v1/groups/${name}/offsets`, { offsets });
export const deleteGroup = (name: string) => write('DELETE', path`/v1/groups/${name}`);
