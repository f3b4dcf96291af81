import { Store } from '../store';

/** Why the node reaches no majority of the nodes, or null. Every response of the node says so. */
export const outage = new Store<string | null>(null);

/** The latest response that was read from a copy, and the page that has asked for it. */
export const copyRead = new Store<{ resource: string; page: string; reason: string } | null>(null);

export function observeMajority(response: Response): void {
  outage.set(response.headers.get('Flotilla-No-Majority'));
  const resource = new URL(response.url).pathname;
  const reason = response.headers.get('Flotilla-May-Be-Behind');
  if (reason) copyRead.set({ resource, page: location.pathname, reason });
  else if (copyRead.get()?.resource === resource) copyRead.set(null);
}
