import type { UseQueryResult } from '@tanstack/preact-query';
import type { ComponentChildren } from 'preact';
import { clockOffsetMs } from '../api/clock';
import { outage } from '../api/majority';
import { isRetryable } from '../api/problem';
import { nodeAnswers } from '../api/send';
import { sentence } from '../format/text';
import { useStore } from '../store';
import { Failure } from './Failure';
import { Notice } from './Notice';
import { Time } from './Time';

interface Props<Data> {
  query: UseQueryResult<Data>;
  children: (data: Data) => ComponentChildren;
}

/** Shows the result of a query, or why there is none. During an outage, the last result stays, marked as old. */
export function Loaded<Data>({ query, children }: Props<Data>) {
  const { data, error } = query;
  // The shell reports a node that does not answer, once for the whole page.
  const isNodeUp = useStore(nodeAnswers);
  if (error && (data === undefined || !isRetryable(error)))
    return <Failure error={error} onRetry={query.refetch} />;
  if (data === undefined) return <Loading />;
  return (
    <>
      {error && isNodeUp && (
        <Notice tone="warning">
          Not updated since <Time at={query.dataUpdatedAt + clockOffsetMs.get()} />. {sentence(error.message)}
        </Notice>
      )}
      {children(data)}
    </>
  );
}

export function Loading() {
  const hasMajority = useStore(outage) === null;
  return (
    <div class="loading" role="status">
      {hasMajority ? 'Loading…' : 'Waiting for an answer. This may need the nodes that are missing.'}
    </div>
  );
}
