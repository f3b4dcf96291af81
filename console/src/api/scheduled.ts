import { type Bodies, get, path, write } from './call';
import { POLL_MS, polled } from './queries';

export type Scheduled = Bodies['ScheduledMessage'];

export const scheduledQuery = polled(
  get<Bodies['ScheduledListBody']>('/v1/scheduled', { limit: 1_000 }),
  POLL_MS.list,
);

export const cancelScheduled = (id: string) => write('DELETE', path`/v1/scheduled/${id}`);
