import { path, withQuery } from '../api/call';

const detail = (section: string) => (name: string | number, tab?: string) =>
  path`/console/${section}/${name}` + (tab ? `/${tab}` : '');

/** The addresses of the pages. */
export const links = {
  overview: '/console',
  nodes: '/console/nodes',
  topics: '/console/topics',
  groups: '/console/groups',
  transactions: '/console/transactions',
  subscriptions: '/console/subscriptions',
  scheduled: '/console/scheduled',
  connectors: '/console/connectors',
  services: '/console/services',
  trace: '/console/trace',
  access: '/console/access',
  audit: '/console/audit',
  signedIn: '/console/signed-in',

  node: detail('nodes'),
  topic: detail('topics'),
  group: detail('groups'),
  transaction: detail('transactions'),
  subscription: detail('subscriptions'),
  connector: detail('connectors'),
  service: detail('services'),

  recordsFrom: (topic: string, partition: number, offset: number): string =>
    withQuery(links.topic(topic), { from: 'offset', partition, offset }),
  record: (topic: string, partition: number, offset: number): string =>
    `${links.recordsFrom(topic, partition, offset)}&record=${partition}-${offset}`,
  traceOf: (message: string): string => withQuery(links.trace, { message }),
};
