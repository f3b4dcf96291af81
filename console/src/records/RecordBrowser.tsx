import { useQuery } from '@tanstack/preact-query';
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { type TopicRecord, tailRecords } from '../api/records';
import { topicQuery } from '../api/topics';
import { changesMade } from '../changes/change';
import { counted } from '../format/numbers';
import { useStore } from '../store';
import { Badge, StateBadge } from '../ui/Badge';
import { Empty } from '../ui/Empty';
import { Failure } from '../ui/Failure';
import { Loaded } from '../ui/Loaded';
import { ExportButtons } from './ExportButtons';
import { OpenRecord } from './RecordDialog';
import { type RecordColumn, RecordGrid } from './RecordGrid';
import { LoadMore, SearchProgress } from './SearchProgress';
import { isFiltered, matches, searchParameters, type Selection, useSelection } from './selection';
import { SelectionForm } from './SelectionForm';
import { Undecided } from './Undecided';
import { useSearch } from './useSearch';
import { TAIL_RECORDS_MAX, useTail } from './useTail';

interface Props {
  topic: string;
  /** Shown if the topic has no records. */
  empty: ComponentChildren;
  extraColumns?: RecordColumn[];
  /** Further buttons for an open record. */
  actions?: (record: TopicRecord) => ComponentChildren;
}

type ResultProps = Props & { selection: Selection };

export function RecordBrowser(props: Props) {
  const selection = useSelection();
  // The same search runs again when the form is submitted again.
  const [run, setRun] = useState(0);
  // A tail shows a published record by itself, but a search must run again.
  const version = useStore(changesMade);
  const key = JSON.stringify(selection);
  return (
    <Loaded query={useQuery(topicQuery(props.topic))}>
      {({ partitions }) => (
        <>
          <SelectionForm
            key={key}
            selection={selection}
            partitions={partitions.length}
            onSearch={() => setRun(run + 1)}
          />
          {selection.from === 'live' ? (
            <LiveRecords key={`${key} ${run}`} {...props} selection={selection} />
          ) : (
            <FoundRecords key={`${key} ${run} ${version}`} {...props} selection={selection} />
          )}
          <OpenRecord topic={props.topic} actions={props.actions} />
        </>
      )}
    </Loaded>
  );
}

function FoundRecords({ topic, selection, empty, extraColumns }: ResultProps) {
  const search = useSearch(topic, searchParameters(selection));
  const { records, isRunning, hasMore, error } = search;
  if (records.length === 0 && !isRunning && !hasMore && !error && search.undecided.count === 0) {
    const isNarrowed = isFiltered(selection) || selection.partition || selection.time;
    return isNarrowed ? (
      <Empty title="No records match">
        Change the start or the filters. {counted(search.scanned, 'record')} read.
      </Empty>
    ) : (
      <>{empty}</>
    );
  }
  return (
    <>
      <div class="row spread">
        <SearchProgress search={search} />
        <ExportButtons topic={topic} records={records} call={search.call} />
      </div>
      <Undecided search={search} />
      {records.length > 0 && <RecordGrid records={records} extraColumns={extraColumns} />}
      <LoadMore search={search} />
    </>
  );
}

function LiveRecords({ topic, selection, extraColumns }: ResultProps) {
  const call = tailRecords(topic, { partition: selection.partition });
  const { records, connection, hasSkipped, error, isPaused, setPaused } = useTail(call, (record) =>
    matches(selection, record),
  );
  const state = isPaused ? 'paused' : connection;
  return (
    <>
      {error && <Failure error={error} />}
      <div class="row spread">
        <div class="row" role="status">
          {!error &&
            (state === 'connected' ? <StateBadge state="live" /> : <Badge tone="warning">{state}</Badge>)}
          <button type="button" class="button" onClick={() => setPaused(!isPaused)}>
            {isPaused ? 'Continue' : 'Pause'}
          </button>
          {hasSkipped && (
            <span class="muted">Records arrived too fast, so some were skipped. A search finds all.</span>
          )}
        </div>
        <ExportButtons topic={topic} records={records} call={call} />
      </div>
      {records.length > 0 ? (
        <RecordGrid records={records} extraColumns={extraColumns} />
      ) : (
        !error && (
          <Empty title="Waiting for records">
            The newest {TAIL_RECORDS_MAX} records appear here as they are published.
          </Empty>
        )
      )}
    </>
  );
}
