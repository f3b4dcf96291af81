import { type Bodies, get, path, withQuery, write } from './call';
import { POLL_MS, polled, polledList } from './queries';

export type Connector = Bodies['Connector'];

const urlOf = (name: string) => path`/v1/connectors/${name}`;

export const connectorsQuery = polledList(
  '/v1/connectors',
  (page: Bodies['ConnectorsBody']) => page.connectors,
  POLL_MS.cluster,
);

export const describeConnector = (name: string) => get<Connector>(urlOf(name));
export const connectorQuery = (name: string) => polled(describeConnector(name), POLL_MS.detail);

/** A diagnosis connects to the database, so it is repeated only on request. */
export function diagnosisQuery(name: string) {
  return {
    ...polled(get<Bodies['DiagnosisBody']>(`${urlOf(name)}/diagnosis`), false),
    refetchOnWindowFocus: false,
  };
}

export const createConnector = (body: Bodies['NewConnectorBody']) =>
  write<Connector>('POST', '/v1/connectors', body);
export const changeConnector = (name: string, body: Bodies['ConnectorChangeBody']) =>
  write('PATCH', urlOf(name), body);
export const controlConnector = (name: string, command: 'pause' | 'resume' | 'restart') =>
  write('POST', `${urlOf(name)}/${command}`);
export const copyAgain = (name: string, tables: string[]) =>
  write('POST', `${urlOf(name)}/copy-again`, { tables });
export const deleteConnector = (name: string, options: { force?: true }) =>
  write<Bodies['ConnectorResultBody']>('DELETE', withQuery(urlOf(name), options));

const verificationOf = (name: string) => `${urlOf(name)}/verification`;

export const verificationQuery = (name: string) =>
  polled(get<Bodies['FoundVerificationBody']>(verificationOf(name)), POLL_MS.detail);
export const startVerification = (name: string, body: Bodies['NewVerificationBody']) =>
  write('POST', verificationOf(name), body);
export const cancelVerification = (name: string) => write('DELETE', verificationOf(name));
