import { useQuery } from '@tanstack/preact-query';
import { isQueue, subscriptionsQuery } from '../../api/subscriptions';
import { links } from '../../routing/links';
import { Grid } from '../../table/Grid';
import { Loaded } from '../../ui/Loaded';
import { Section } from '../../ui/Section';
import { QUEUE_COLUMNS } from '../subscriptions/QueuesPage';

const QUEUES_SHOWN = 5;

/** The queues with the most due messages. Those with an unknown number come first. */
export function Queues() {
  const query = useQuery(subscriptionsQuery);
  const queues = (query.data ?? [])
    .filter(isQueue)
    .sort((a, b) => (b.due_messages ?? Number.MAX_VALUE) - (a.due_messages ?? Number.MAX_VALUE));
  if (queues.length === 0) return null;
  return (
    <Section title="Queues" actions={<a href={links.queues}>All queues</a>}>
      <Loaded query={query}>
        {() => (
          <Grid
            label="Queues"
            rows={queues.slice(0, QUEUES_SHOWN)}
            columns={QUEUE_COLUMNS}
            rowKey={(queue) => queue.name}
          />
        )}
      </Loaded>
    </Section>
  );
}
