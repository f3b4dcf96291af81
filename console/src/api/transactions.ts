import { type Bodies, get, path, write } from './call';
import { POLL_MS, polled, polledList } from './queries';

export type Transaction = Bodies['TransactionBody'];

export const transactionsQuery = polledList(
  '/v1/transactions',
  (page: Bodies['TransactionsBody']) => page.transactions,
  POLL_MS.detail,
);

export const describeTransaction = (id: string) => get<Transaction>(path`/v1/transactions/${id}`);
export const transactionQuery = (id: string) => polled(describeTransaction(id), POLL_MS.detail);

export const abortTransaction = (id: string) => write('POST', path`/v1/transactions/${id}/abort`);
