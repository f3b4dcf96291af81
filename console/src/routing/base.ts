/** The path under which a proxy shows the node, such as `/flotilla`. It is empty without one. */
export const BASE = new URL('..', import.meta.url).pathname.slice(0, -1);

/** The address of the HTTP API, for commands. */
export const API_URL = location.origin + BASE;

export const CONSOLE = `${BASE}/console`;
