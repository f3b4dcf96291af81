import type { QueryParameters } from '../api/call';
import { Store, useStore } from '../store';
import { CONSOLE } from './base';

/** The address of the page. It holds all state that is worth sharing: the view, its filters and its order. */
export const address = new Store(new URL(location.href));

export function navigate(href: string): void {
  history.pushState(null, '', href);
  readAddress();
}

/** Navigates without a new entry in the history of the browser. */
export function redirect(href: string): void {
  history.replaceState(null, '', href);
  readAddress();
}

/** Returns the present address with changed parameters. An empty value removes a parameter. */
export function withParameters(changes: QueryParameters): string {
  const url = new URL(address.get());
  for (const [name, value] of Object.entries(changes)) {
    if (value == null || value === '') url.searchParams.delete(name);
    else url.searchParams.set(name, String(value));
  }
  return url.pathname + url.search;
}

/** Returns a parameter of the address, which is empty if it is missing. */
export function useParameter(name: string): string {
  return useStore(address).searchParams.get(name) ?? '';
}

/** Makes plain links between pages, and the buttons of the browser, work without loading the document again. */
export function followLinks(): void {
  addEventListener('popstate', readAddress);
  addEventListener('click', (event) => {
    const href = (event.target as Element).closest('a')?.getAttribute('href');
    const opensElsewhere = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
    if (!href?.startsWith(CONSOLE) || opensElsewhere) return;
    event.preventDefault();
    navigate(href);
  });
}

function readAddress(): void {
  address.set(new URL(location.href));
}
