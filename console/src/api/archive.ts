import { type Bodies, get } from './call';
import { POLL_MS, polled } from './queries';

export const archiveQuery = polled(get<Bodies['ArchiveBody']>('/v1/archive'), POLL_MS.cluster);

export const topicArchiveQuery = (topic: string) =>
  polled(get<Bodies['ArchiveBody']>('/v1/archive', { topic }), POLL_MS.list);
