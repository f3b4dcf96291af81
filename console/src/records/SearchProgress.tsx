import { count, counted } from '../format/numbers';
import { Failure } from '../ui/Failure';
import { Meter } from '../ui/Meter';
import { type Search, SHOWN_RECORDS_MAX } from './useSearch';

/** Says how far a search has come, and lets the user stop it. */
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

  return (
    <div class="row">
      <span class="muted" role="status">
        {isRunning ? <Meter share={scanned / (scanned + remaining)} label={label} /> : label}
      </span>
      {isRunning && (
        <button type="button" class="button" onClick={search.stop}>
          Stop
        </button>
      )}
    </div>
  );
}

/** Continues a search. It stands below the records. */
export function LoadMore({ search: { records, isRunning, hasMore, error, more } }: { search: Search }) {
  if (!hasMore || error) return null;
  if (records.length >= SHOWN_RECORDS_MAX)
    return <p class="muted">Narrow the search, or start at a time, to see other records.</p>;
  return (
    <p>
      <button type="button" class="button" aria-disabled={isRunning} onClick={more}>
        Load more
      </button>
    </p>
  );
}
