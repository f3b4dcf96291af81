import { type Bodies, get, path } from './call';
import { POLL_MS, polled } from './queries';

export type Service = Bodies['ServiceBody'];
export type Edge = Bodies['EdgeBody'];

export const serviceDeadLetterTopic = (type: string) => `_flotilla.service-errors.${type}`;

export const servicesQuery = polled(get<Bodies['ServicesBody']>('/broker/services'), POLL_MS.cluster);
export const serviceQuery = (type: string) =>
  polled(get<Service>(path`/broker/services/${type}`), POLL_MS.detail);
export const trafficQuery = (periodMs: number) =>
  polled(get<Bodies['GraphBody']>('/broker/graph', { period_ms: periodMs }), POLL_MS.list);
