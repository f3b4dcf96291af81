import { CONSOLE } from './base';

/** The parts of `/console/SECTION/NAME/TAB`. A missing part is empty. */
export interface Route {
  section: string;
  name: string;
  tab: string;
}

/** Returns null for a path that no page can have. */
export function parseRoute(pathname: string): Route | null {
  try {
    const [section = '', name = '', tab = '', ...rest] = pathname
      .slice(CONSOLE.length)
      .split('/')
      .slice(1)
      .map(decodeURIComponent);
    return rest.length === 0 ? { section, name, tab } : null;
  } catch {
    return null;
  }
}
