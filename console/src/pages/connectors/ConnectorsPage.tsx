import { useQuery } from '@tanstack/preact-query';
import { type Connector, connectorsQuery } from '../../api/connectors';
import { ChangeButton } from '../../changes/ChangeButton';
import { bytes, seconds } from '../../format/numbers';
import { links } from '../../routing/links';
import { type Column, linkColumn, numberColumn, secondary, stateColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { workState } from '../workState';
import { connectorCreation } from './changes';

const COLUMNS: Column<Connector>[] = [
  linkColumn('Connector', (connector) => connector.name, links.connector),
  stateColumn<Connector>(workState),
  secondary({ title: 'Detail', value: (connector) => connector.detail, layout: 'wrap' }),
  numberColumn('Lag', (connector) => connector.lag_seconds, seconds),
  secondary(numberColumn('Unread log', (connector) => connector.lag_bytes, bytes)),
  secondary(numberColumn('Retained log', (connector) => connector.retained_wal_bytes, bytes)),
];

export function ConnectorsPage() {
  return (
    <Page title="Connectors" actions={<ChangeButton look="primary" change={connectorCreation} />}>
      <Loaded query={useQuery(connectorsQuery)}>
        {(connectors) => (
          <Table
            label="Connectors"
            rows={connectors}
            columns={COLUMNS}
            rowKey={(connector) => connector.name}
            defaultSort="connector"
            empty={
              <Empty
                title="No connectors"
                command="flotilla connector create shop --database postgres://app@db.example.com/shop --tables public.orders"
              >
                A connector writes the changes of PostgreSQL tables to topics.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Page>
  );
}
