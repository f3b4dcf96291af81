import { hasCode } from '../api/problem';
import type { TopicRecord } from '../api/records';
import { isJson } from '../format/json';
import { UNKNOWN } from '../format/numbers';
import { oneLine } from '../format/text';
import { ExportButtons } from '../records/ExportButtons';
import { OpenRecord } from '../records/RecordDialog';
import { LoadMore, SearchProgress } from '../records/SearchProgress';
import { useSearch } from '../records/useSearch';
import { navigate, useParameter, withParameters } from '../routing/location';
import { type Column, secondary } from '../table/column';
import { Grid } from '../table/Grid';
import { Badge } from '../ui/Badge';
import { Empty } from '../ui/Empty';
import { Field } from '../ui/Field';
import { Form } from '../ui/Form';
import { Page } from '../ui/Page';
import { Time } from '../ui/Time';

const AUDIT_TOPIC = '_flotilla.audit';

interface Entry {
  record: TopicRecord;
  principal?: string;
  action?: string;
  details?: Record<string, string>;
  outcome?: string;
}

const COLUMNS: Column<Entry>[] = [
  {
    title: 'Time',
    cell: ({ record }) => (
      <a class="row-link" href={withParameters({ record: `${record.partition}-${record.offset}` })}>
        <Time at={record.timestamp_ms} />
      </a>
    ),
  },
  secondary({ title: 'Principal', cell: ({ principal }) => <Name text={principal ?? UNKNOWN} /> }),
  { title: 'Action', value: (entry) => entry.action },
  { title: 'Resource', cell: ({ record }) => <Name text={record.key ?? ''} /> },
  secondary({
    title: 'Details',
    cell: ({ details = {} }) => (
      <code>
        {oneLine(
          Object.entries(details)
            .map((pair) => pair.join('='))
            .join(' '),
        )}
      </code>
    ),
    layout: 'wide',
  }),
  {
    title: 'Outcome',
    cell: ({ outcome }) => outcome && <Badge tone={outcome === 'OK' ? 'good' : 'critical'}>{outcome}</Badge>,
  },
];

function Name({ text }: { text: string }) {
  return (
    <span class="clipped name" title={oneLine(text, 400)}>
      {oneLine(text)}
    </span>
  );
}

export function AuditPage() {
  const [text, resource] = [useParameter('text'), useParameter('resource')];
  const key = JSON.stringify([text, resource]);
  return (
    <Page title="Audit log">
      <Form
        key={key}
        class="selection"
        onSubmit={(form) =>
          navigate(withParameters({ text: form.text('text'), resource: form.text('resource') }))
        }
      >
        <Field label="Contains" name="text" initial={text} placeholder="A principal, an action or any text" />
        <Field label="Resource" name="resource" initial={resource} placeholder="topic:orders" />
        <button class="button primary">Search</button>
      </Form>
      <Entries key={`entries ${key}`} text={text} resource={resource} />
      <OpenRecord topic={AUDIT_TOPIC} />
    </Page>
  );
}

function Entries({ text, resource }: { text: string; resource: string }) {
  const search = useSearch(AUDIT_TOPIC, { text, key: resource });
  const { records, error, isRunning, hasMore } = search;
  // The cluster creates the topic with the first change.
  if (hasCode(error, 'UNKNOWN_TOPIC') || (records.length === 0 && !error && !isRunning && !hasMore)) {
    return (
      <Empty title="No entries">
        Each change of the cluster is listed here, through whichever interface it was made.
      </Empty>
    );
  }
  return (
    <>
      <div class="row spread">
        <SearchProgress search={search} />
        <ExportButtons topic={AUDIT_TOPIC} records={records} call={search.call} />
      </div>
      {records.length > 0 && (
        <Grid
          label="Audit log"
          rows={records.map(entryOf)}
          columns={COLUMNS}
          rowKey={({ record }) => `${record.partition}-${record.offset}`}
        />
      )}
      <LoadMore search={search} />
    </>
  );
}

/** A long entry arrives cut, and is then no JSON. Its link still opens the whole record. */
function entryOf(record: TopicRecord): Entry {
  return { ...(record.value && isJson(record.value) ? JSON.parse(record.value) : {}), record };
}
