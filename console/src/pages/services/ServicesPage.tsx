import { useQuery } from '@tanstack/preact-query';
import { type Service, servicesQuery } from '../../api/services';
import { API_URL } from '../../routing/base';
import { links } from '../../routing/links';
import { type Column, linkColumn, secondary, stateColumn, timeColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { ServiceTraffic } from './ServiceTraffic';
import { useServiceState } from './state';

const healthyCount = (service: Service) => service.instances.filter((instance) => instance.healthy).length;

const COLUMNS: Column<Service>[] = [
  linkColumn('Service', (service) => service.type, links.service),
  stateColumn((service) => service.status),
  {
    title: 'Healthy instances',
    value: healthyCount,
    cell: (service) => `${healthyCount(service)} of ${service.instances.length}`,
  },
  secondary({
    title: 'Versions',
    value: (service) => [...new Set(service.instances.map((instance) => instance.version))].join(', '),
    layout: 'wrap',
  }),
  secondary(timeColumn('Last change', (service) => service.since)),
];

export function ServicesPage() {
  const stateOf = useServiceState();
  const example = `curl -X PUT ${API_URL}/broker/services/auth/instances/auth-1 -d '{"version":"1.0.0"}'`;
  return (
    <Page title="Services">
      <Loaded query={useQuery(servicesQuery)}>
        {({ services }) => (
          <>
            <Table
              label="Services"
              rows={services.map((service) => ({ ...service, status: stateOf(service) }))}
              columns={COLUMNS}
              rowKey={(service) => service.type}
              defaultSort="service"
              empty={
                <Empty title="No services" command={example}>
                  A service appears when its first instance registers:
                </Empty>
              }
            />
            {services.length > 0 && <ServiceTraffic />}
          </>
        )}
      </Loaded>
    </Page>
  );
}
