import { useQuery } from '@tanstack/preact-query';
import { type Edge, trafficQuery } from '../../api/services';
import { PeriodChoice, usePeriodMs } from '../../charts/period';
import { count, duration } from '../../format/numbers';
import { type Column, numberColumn, secondary } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Section } from '../../ui/Section';
import { senderOf } from './layout';
import { ServiceMap } from './ServiceMap';

const COLUMNS: Column<Edge>[] = [
  { title: 'From', value: senderOf },
  { title: 'To', value: (edge) => edge.to },
  secondary({ title: 'Kind', value: (edge) => edge.kind }),
  numberColumn('Count', (edge) => edge.count, count),
  numberColumn('Errors', (edge) => edge.errors, count),
  secondary(numberColumn('Mean duration', (edge) => edge.mean_ms, duration)),
];

/** Who has talked to whom: all services, or one with its neighbours. */
export function ServiceTraffic({ around }: { around?: string }) {
  const query = useQuery(trafficQuery(usePeriodMs()));
  return (
    <Section title="Map" actions={<PeriodChoice />}>
      <Loaded query={query}>
        {(traffic) => {
          const edges = traffic.edges.filter((edge) => !around || edge.from === around || edge.to === around);
          return (
            <>
              {edges.length > 0 && <ServiceMap edges={edges} />}
              <Table
                id="traffic"
                label="Traffic"
                rows={edges}
                columns={COLUMNS}
                rowKey={(edge) => `${edge.from} ${edge.to} ${edge.kind}`}
                defaultSort="-count"
                empty={
                  <Empty title="No traffic in this period">
                    The map shows the messages and calls that pass through the cluster.
                  </Empty>
                }
              />
            </>
          );
        }}
      </Loaded>
    </Section>
  );
}
