import { path, withQuery } from '../api/call';
import { CONSOLE } from './base';

const detail = (section: string) => (name: string | number, tab?: string) =>
  CONSOLE + path`/${section}/${name}` + (tab ? `/${tab}` : '');

/** The addresses of the pages. */
export const links = {
  overview: CONSOLE,
  icon: `${CONSOLE}/icon.svg`,
  clients: `${CONSOLE}/clients`,
  nodes: `${CONSOLE}/nodes`,
  topics: `${CONSOLE}/topics`,
  subjects: `${CONSOLE}/subjects`,
  groups: `${CONSOLE}/groups`,
  transactions: `${CONSOLE}/transactions`,
  subscriptions: `${CONSOLE}/subscriptions`,
  queues: `${CONSOLE}/queues`,
  scheduled: `${CONSOLE}/scheduled`,
  connectors: `${CONSOLE}/connectors`,
  services: `${CONSOLE}/services`,
  trace: `${CONSOLE}/trace`,
  access: `${CONSOLE}/access`,
  audit: `${CONSOLE}/audit`,
  signedIn: `${CONSOLE}/signed-in`,

  node: detail('nodes'),
  topic: detail('topics'),
  subject: detail('subjects'),
  group: detail('groups'),
  transaction: detail('transactions'),
  subscription: detail('subscriptions'),
  queue: detail('queues'),
  connector: detail('connectors'),
  service: detail('services'),

  recordsFrom: (topic: string, partition: number, offset: number): string =>
    withQuery(links.topic(topic), { from: 'offset', partition, offset }),
  record: (topic: string, partition: number, offset: number): string =>
    `${links.recordsFrom(topic, partition, offset)}&record=${partition}-${offset}`,
  subjectVersion: (subject: string, version: number): string =>
    withQuery(links.subject(subject), { version }),
  schema: (id: number): string => withQuery(links.subjects, { id }),
  traceOf: (message: string): string => withQuery(links.trace, { message }),
};
