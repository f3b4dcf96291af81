import { Store } from '../store';

/** The header `Date` has whole seconds and arrives with a delay, so smaller differences mean nothing. */
const TOLERANCE_MS = 5_000;

/** How far the clock of the node is ahead of the browser's. */
export const clockOffsetMs = new Store(0);

/** The time of the node. Ages are computed with it, so they are right even if the browser's clock is wrong. */
export function clusterNow(): number {
  return Date.now() + clockOffsetMs.get();
}

export function observeClock(response: Response, sentAtMs: number): void {
  const nodeMs = Date.parse(response.headers.get('Date') ?? '');
  const wasDelayed = Date.now() - sentAtMs > TOLERANCE_MS;
  if (Number.isNaN(nodeMs) || wasDelayed) return;
  if (Math.abs(nodeMs - clusterNow()) > TOLERANCE_MS) clockOffsetMs.set(nodeMs - Date.now());
}
