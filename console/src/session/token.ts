import { Store } from '../store';

// The storage of a session ends with its tab, and the browser never sends it on its own, unlike a cookie.
const STORAGE_KEY = 'flotilla.token';

/** The API key or token that is sent with each request. */
export const token = new Store(sessionStorage.getItem(STORAGE_KEY));

/** Why the cluster refuses the caller, or null while it accepts the caller. */
export const refusal = new Store<string | null>(null);

export function setToken(value: string | null): void {
  if (value === null) sessionStorage.removeItem(STORAGE_KEY);
  else sessionStorage.setItem(STORAGE_KEY, value);
  token.set(value);
}
