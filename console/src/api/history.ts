import { type Bodies, get } from './call';
import { POLL_MS, polled } from './queries';

export type History = Bodies['HistoryBody'];

export const OTHER_SERIES = '_other';

export interface HistorySelection {
  metric: string;
  name?: string;
  /** Only the largest series. The others are added up as `OTHER_SERIES`. */
  top?: number;
}

export function historyQuery({ metric, name, top }: HistorySelection, periodMs: number) {
  const call = get<History>('/v1/history', { metric, name, top, period_ms: periodMs });
  return { ...polled(call, POLL_MS.history), staleTime: POLL_MS.cluster };
}
