/** The lag from which `flotilla doctor` reports a group, a subscription or a connector. */
export const BEHIND_MS = 300_000;

interface Work {
  state: string;
  node?: number | null;
  lag_seconds?: number | null;
  problem?: string | null;
}

/** The state of a subscription or connector. One that runs but does not keep up is not green. */
export function workState({ state, node, lag_seconds: lag, problem }: Work): string {
  if (problem) return problem;
  if (state === 'starting' && node == null) return 'unassigned';
  const isRunning = state === 'delivering' || state === 'streaming';
  return isRunning && (lag ?? 0) * 1_000 >= BEHIND_MS ? 'behind' : state;
}
