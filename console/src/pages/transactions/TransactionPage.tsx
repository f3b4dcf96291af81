import { useQuery } from '@tanstack/preact-query';
import { send } from '../../api/send';
import {
  abortTransaction,
  describeTransaction,
  type Transaction,
  transactionQuery,
} from '../../api/transactions';
import type { Change } from '../../changes/change';
import { ChangeButton } from '../../changes/ChangeButton';
import { count, counted, duration } from '../../format/numbers';
import { unescaped } from '../../format/text';
import { links } from '../../routing/links';
import type { Route } from '../../routing/route';
import { type Column, linkColumn, numberColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { StateBadge } from '../../ui/Badge';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { Section } from '../../ui/Section';
import { Stat, Stats } from '../../ui/Stats';
import { FindingsAbout } from '../overview/Findings';

const PARTITION_COLUMNS: Column<Transaction['partitions'][number]>[] = [
  linkColumn('Topic', (row) => row.topic, links.topic),
  numberColumn('Partition', (row) => row.partition, count),
];

const GROUP_COLUMNS: Column<{ group: string }>[] = [linkColumn('Group', (row) => row.group, links.group)];

export function TransactionPage({ name }: Route) {
  const query = useQuery(transactionQuery(name));
  const state = query.data?.transaction.state;
  return (
    <Page
      title={unescaped(name)}
      parent={{ title: 'Transactions', href: links.transactions }}
      status={state && <StateBadge state={state} />}
      actions={state === 'open' && <ChangeButton change={abortChange(name)} />}
    >
      <Loaded query={query}>{(described) => <TransactionDetails described={described} />}</Loaded>
    </Page>
  );
}

function TransactionDetails({ described: { transaction, partitions, groups } }: { described: Transaction }) {
  return (
    <>
      <FindingsAbout kind="transaction" name={transaction.id} />
      <Stats>
        <Stat label="Age" value={duration(transaction.open_for_ms)} />
        <Stat label="Timeout" value={duration(transaction.timeout_ms)} />
        <Stat
          label="Producer"
          value={String(transaction.producer_id)}
          note={`epoch ${transaction.producer_epoch}`}
        />
      </Stats>
      <Section title="Partitions">
        <Table
          label="Partitions"
          rows={partitions}
          columns={PARTITION_COLUMNS}
          rowKey={(row) => `${row.topic}/${row.partition}`}
          empty={<Empty title="No partitions">They are listed until the transaction ends.</Empty>}
        />
      </Section>
      {groups.length > 0 && (
        <Section title="Consumer groups">
          <Table
            id="groups"
            label="Consumer groups"
            rows={groups.map((group) => ({ group }))}
            columns={GROUP_COLUMNS}
            rowKey={(row) => row.group}
            empty={null}
          />
        </Section>
      )}
    </>
  );
}

function abortChange(id: string): Change {
  return {
    verb: 'Abort',
    title: `Abort the transaction ${unescaped(id)}`,
    right: { action: 'publish', resource: `transaction:${id}` },
    isDestructive: true,
    async plan() {
      const { transaction, partitions } = await send(describeTransaction(id));
      if (transaction.state !== 'open') throw new Error(`the transaction is ${transaction.state}`);
      return {
        effect: (
          <p>
            This discards its records in {counted(partitions.length, 'partition')}, and its offsets. Readers
            then continue, and its producer gets an error.
          </p>
        ),
        basis: [transaction.producer_id, transaction.producer_epoch],
        call: abortTransaction(id),
        report: () => `Aborted the transaction ${unescaped(id)}.`,
      };
    },
  };
}
