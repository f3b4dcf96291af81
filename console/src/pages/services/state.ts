import { useVisibleCluster } from '../../api/cluster';
import type { Service } from '../../api/services';

/** A service with healthy instances is not green if its messages wait. */
export function useServiceState(): (service: Service) => string {
  const lagging = useVisibleCluster().data?.findings.filter(({ code }) => code === 'service-lagging');
  const names = new Set(lagging?.map(({ subject }) => subject?.name));
  return ({ type, status }) => (status === 'ok' && names.has(type) ? 'behind' : status);
}
