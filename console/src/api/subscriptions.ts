import { type Bodies, get, path, write } from './call';
import { POLL_MS, polled, polledList } from './queries';

export type Subscription = Bodies['Subscription'];

const urlOf = (name: string) => path`/v1/subscriptions/${name}`;

export const deadLetterTopic = (name: string) => `${name}_errors`;

/** A queue has no endpoint. Workers ask for its messages. */
export const isQueue = ({ config }: Pick<Subscription, 'config'>) => config.delivery === 'pull';
export const kindOf = (subscription: Pick<Subscription, 'config'>) =>
  isQueue(subscription) ? 'queue' : 'subscription';

export const subscriptionsQuery = polledList(
  '/v1/subscriptions',
  (page: Bodies['SubscriptionsBody']) => page.subscriptions,
  POLL_MS.cluster,
);

export const describeSubscription = (name: string) => get<Subscription>(urlOf(name));
export const subscriptionQuery = (name: string) => polled(describeSubscription(name), POLL_MS.detail);
export const leasesQuery = (name: string) =>
  polled(get<Bodies['LeasesBody']>(`${urlOf(name)}/leases`), POLL_MS.detail);
export const retriesQuery = (name: string) =>
  polled(get<Bodies['RetriesBody']>(`${urlOf(name)}/retries?limit=200`), POLL_MS.detail);

export const createSubscription = (body: Bodies['NewSubscriptionBody']) =>
  write('POST', '/v1/subscriptions', body);
export const changeSubscription = (name: string, body: Bodies['SubscriptionChangeBody']) =>
  write('PATCH', urlOf(name), body);
export const deleteSubscription = (name: string) => write('DELETE', urlOf(name));
export const pauseSubscription = (name: string) => write('POST', `${urlOf(name)}/pause`);
export const resumeSubscription = (name: string) => write('POST', `${urlOf(name)}/resume`);
export const testSubscription = (name: string) => write<Bodies['TestBody']>('POST', `${urlOf(name)}/test`);
export const rewindSubscription = (name: string, body: Bodies['RewindBody']) =>
  write('POST', `${urlOf(name)}/rewind`, body);
export const redriveSubscription = (name: string, body: Bodies['RedriveBody']) =>
  write<Bodies['ResultBody']>('POST', `${urlOf(name)}/redrive`, body);
export const startRetries = (name: string, body: Bodies['StartRetriesBody']) =>
  write<Bodies['StartedRetriesBody']>('POST', `${urlOf(name)}/retries/start`, body);
