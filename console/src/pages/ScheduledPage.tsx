import { useQuery } from '@tanstack/preact-query';
import { cancelScheduled, type Scheduled, scheduledQuery } from '../api/scheduled';
import type { Change } from '../changes/change';
import { ChangeButton } from '../changes/ChangeButton';
import { count } from '../format/numbers';
import { oneLine } from '../format/text';
import { keyOf, preview } from '../records/payload';
import { Preview } from '../records/Preview';
import { API_URL } from '../routing/base';
import { links } from '../routing/links';
import { actionsColumn, type Column, linkColumn, secondary, timeColumn } from '../table/column';
import { Table } from '../table/Table';
import { Empty } from '../ui/Empty';
import { Loaded } from '../ui/Loaded';
import { Page } from '../ui/Page';
import { Time } from '../ui/Time';

const COLUMNS: Column<Scheduled>[] = [
  timeColumn('Due', (message) => message.due),
  linkColumn('Topic', (message) => message.topic, links.topic),
  {
    title: 'Message id',
    value: (message) => message.message_id,
    cell: (message) => oneLine(message.message_id ?? '', 80),
    layout: 'wrap',
  },
  secondary({
    title: 'Key',
    value: (message) => {
      const key = keyOf(message);
      return key && preview(key);
    },
    cell: (message) => <Preview payload={keyOf(message)} part="key" />,
    layout: 'wrap',
  }),
  secondary({
    title: 'Id',
    value: (message) => message.scheduled_id,
    cell: (message) => <code>{message.scheduled_id}</code>,
  }),
  actionsColumn((message) => <ChangeButton look="small" change={cancellation(message)} />),
];

export function ScheduledPage() {
  const query = useQuery(scheduledQuery);
  const example = `curl ${API_URL}/scheduled/orders -H 'X-KB-ScheduledMinutes: 10' -d '{"order_id":101}'`;
  return (
    <Page
      title="Scheduled messages"
      status={query.data && <span class="muted">{count(query.data.waiting)} waiting</span>}
    >
      <Loaded query={query}>
        {({ messages, waiting }) => (
          <>
            {waiting > messages.length && (
              <p class="muted">The list has the next {count(messages.length)}.</p>
            )}
            <Table
              label="Scheduled messages"
              rows={messages}
              columns={COLUMNS}
              rowKey={(message) => message.scheduled_id}
              defaultSort="due"
              empty={
                <Empty title="No scheduled messages" command={example}>
                  The cluster can publish a message at a later time:
                </Empty>
              }
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function cancellation({ scheduled_id: id, topic, due }: Scheduled): Change {
  return {
    verb: 'Cancel message',
    title: `Cancel the scheduled message ${id}`,
    right: { action: 'publish', resource: `topic:${topic}` },
    isDestructive: true,
    plan: () => ({
      effect: (
        <p>
          The message for {topic} that is due at <Time at={due} /> is deleted and never published.
        </p>
      ),
      call: cancelScheduled(id),
      report: () => 'Cancelled the message.',
    }),
  };
}
