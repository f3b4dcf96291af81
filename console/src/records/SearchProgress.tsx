import { count, counted } from '../format/numbers';
import { Failure } from '../ui/Failure';
import { Meter } from '../ui/Meter';
import { type Search, SHOWN_RECORDS_MAX } from './useSearch';

/** Says how far a search has come, and lets the user stop or continue it. */
export function SearchProgress({ search }: { search: Search }) {
  const { records, scanned, remaining, isRunning, hasMore, error } = search;
  if (error) return <Failure error={error} onRetry={search.more} />;
  if (remaining === null)
    return (
      <div class="loading" role="status">
        Searching…
      </div>
    );
  if (!hasMore && scanned === 0) return null;

  const found = counted(records.length, 'record');
  const label = hasMore
    ? `${found} shown, ${count(scanned)} read, ${count(remaining)} left`
    : `${found} shown, all ${count(scanned)} read`;
  const isFull = records.length >= SHOWN_RECORDS_MAX;
  return (
    <div class="row">
      <span class="muted" role="status">
        {isRunning ? <Meter share={scanned / (scanned + remaining)} label={label} /> : label}
      </span>
      {hasMore && !isFull && (
        <button type="button" class="button" onClick={isRunning ? search.stop : search.more}>
          {isRunning ? 'Stop' : 'Load more'}
        </button>
      )}
      {hasMore && isFull && <span>Narrow the search, or start at a time, to see other records.</span>}
    </div>
  );
}
