import { useQuery } from '@tanstack/preact-query';
import { hasCode } from '../../api/problem';
import { type Service, serviceDeadLetterTopic, serviceQuery } from '../../api/services';
import { topicQuery } from '../../api/topics';
import { Charts, HistoryChart } from '../../charts/HistoryChart';
import { RecordBrowser } from '../../records/RecordBrowser';
import { links } from '../../routing/links';
import type { Route } from '../../routing/route';
import { type Column, secondary, stateColumn, timeColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { StateBadge } from '../../ui/Badge';
import { Command } from '../../ui/Command';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { Tabs } from '../../ui/Tabs';
import { FindingsAbout } from '../overview/Findings';
import { REASON_COLUMN } from '../subscriptions/DeadLetters';
import { ServiceTraffic } from './ServiceTraffic';
import { useServiceState } from './state';

const INSTANCE_COLUMNS: Column<Service['instances'][number]>[] = [
  { title: 'Instance', value: (instance) => instance.id, layout: 'wrap' },
  stateColumn((instance) => (instance.healthy ? 'healthy' : 'unhealthy')),
  { title: 'Error', value: (instance) => instance.error, layout: 'wrap' },
  secondary({ title: 'Version', value: (instance) => instance.version }),
  secondary({ title: 'Address', value: (instance) => instance.address || null }),
  secondary(timeColumn('Registered', (instance) => instance.registered_at)),
];

export function ServicePage({ name, tab }: Route) {
  const stateOf = useServiceState();
  const query = useQuery(serviceQuery(name));
  return (
    <Page
      title={name}
      parent={{ title: 'Services', href: links.services }}
      status={query.data && <StateBadge state={stateOf(query.data)} />}
    >
      <Loaded query={query}>
        {(service) => (
          <Tabs
            base={links.service(name)}
            current={tab}
            tabs={[
              { id: '', title: 'Instances', content: <Instances service={service} /> },
              { id: 'traffic', title: 'Traffic', content: <ServiceTraffic around={name} /> },
              { id: 'dead-letters', title: 'Dead letters', content: <DeadLetters type={name} /> },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}

function Instances({ service: { type, instances } }: { service: Service }) {
  return (
    <>
      <FindingsAbout kind="service" name={type} />
      <Table
        label="Instances"
        rows={instances}
        columns={INSTANCE_COLUMNS}
        rowKey={(instance) => instance.id}
        empty={<Empty title="No instances">Start one. The messages of the service wait for it.</Empty>}
      />
      <Charts>
        <HistoryChart title="Healthy instances" metric="service_healthy_instances" name={type} unit="count" />
        <HistoryChart title="Dead letters" metric="dead_letters" name={`service/${type}`} unit="count" />
      </Charts>
    </>
  );
}

function DeadLetters({ type }: { type: string }) {
  const topic = serviceDeadLetterTopic(type);
  const empty = (
    <Empty title="No dead letters">A message appears here when its handler has failed in all attempts.</Empty>
  );
  if (hasCode(useQuery(topicQuery(topic)).error, 'UNKNOWN_TOPIC')) return empty;
  return (
    <>
      <p class="muted">After the cause is removed, this command moves the dead letters back to the inbox:</p>
      <Command text={`flotilla service redrive ${type}`} />
      <RecordBrowser topic={topic} empty={empty} extraColumns={[REASON_COLUMN]} />
    </>
  );
}
