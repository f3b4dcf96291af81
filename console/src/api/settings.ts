import { get } from './call';
import { polled } from './queries';

export interface Oidc {
  issuer: string;
  client_id: string;
  scope: string;
}

/** What the console must know before anyone has signed in. */
export interface ConsoleSettings {
  version: string;
  authentication: boolean;
  oidc: Oidc | null;
}

export const readSettings = get<ConsoleSettings>('/console/settings.json');
export const settingsQuery = { ...polled(readSettings, false), staleTime: Infinity };
