import { type Bodies, get, path } from './call';
import { polled } from './queries';
import type { Position } from './records';

export type Trace = Bodies['MessageTraceBody'];

export const traceAtQuery = ({ topic, partition, offset }: Position) =>
  polled(get<Bodies['TracesBody']>(path`/v1/trace/${topic}/${partition}/${offset}`), false);

/** The search for an id reads the topics, so it is repeated only on request. */
export function traceByIdQuery(id: string, scope: { topic: string; hours: string }) {
  return {
    ...polled(get<Bodies['TracesBody']>(path`/v1/trace/${id}`, scope), false),
    refetchOnWindowFocus: false,
  };
}
