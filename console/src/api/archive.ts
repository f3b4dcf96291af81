import { type Bodies, get } from './call';
import { POLL_MS, polled } from './queries';

export const archiveQuery = polled(get<Bodies['ArchiveBody']>('/v1/archive'), POLL_MS.cluster);
