import { type Bodies, get, path, write } from './call';
import { POLL_MS, polled } from './queries';

export type Quota = Bodies['QuotaBody'];
export type QuotaUse = Bodies['QuotaUseBody'];

export const listQuotas = get<Bodies['QuotasBody']>('/v1/quotas');
export const quotasQuery = polled(listQuotas, POLL_MS.list);

/** Without a principal, it describes the caller. */
export const usageQuery = (principal?: string) =>
  polled(get<Bodies['QuotaUsageBody']>('/v1/quota-usage', { principal }), POLL_MS.detail);

/** A null value removes a limit. */
export const changeQuota = (principal: string, limits: Record<string, number | null>) =>
  write<Quota>('PATCH', path`/v1/quotas/${principal}`, { limits });

export const deleteQuota = (principal: string) => write('DELETE', path`/v1/quotas/${principal}`);
