import { useQuery } from '@tanstack/preact-query';
import type { Bodies } from '../../api/call';
import { transactionsQuery } from '../../api/transactions';
import { duration } from '../../format/numbers';
import { oneLine, unescaped } from '../../format/text';
import { links } from '../../routing/links';
import { type Column, numberColumn, secondary, stateColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';

const COLUMNS: Column<Bodies['TransactionLine']>[] = [
  {
    title: 'Transactional id',
    value: (row) => unescaped(row.id),
    cell: (row) => <a href={links.transaction(row.id)}>{oneLine(unescaped(row.id), 255)}</a>,
    layout: 'wrap',
  },
  stateColumn((row) => row.state),
  numberColumn('Age', (row) => row.open_for_ms, duration),
  secondary(numberColumn('Timeout', (row) => row.timeout_ms, duration)),
];

export function TransactionsPage() {
  const query = useQuery(transactionsQuery);
  return (
    <Page title="Transactions">
      <Loaded query={query}>
        {(transactions) => (
          <Table
            label="Transactions"
            rows={transactions}
            columns={COLUMNS}
            rowKey={(row) => row.id}
            defaultSort="-age"
            empty={
              <Empty title="No open transactions" command="flotilla transaction list --all">
                A transaction is listed here until it ends. This command also lists those that have ended:
              </Empty>
            }
          />
        )}
      </Loaded>
    </Page>
  );
}
