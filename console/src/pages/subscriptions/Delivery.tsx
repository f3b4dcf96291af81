import { isQueue, kindOf, type Subscription } from '../../api/subscriptions';
import { Charts, HistoryChart } from '../../charts/HistoryChart';
import { count, duration, seconds } from '../../format/numbers';
import { oneLine, sentence, visible } from '../../format/text';
import { links } from '../../routing/links';
import { type Column, numberColumn, secondary, timeColumn } from '../../table/column';
import { Grid } from '../../table/Grid';
import { OutcomeBadge, StatusBadge } from '../../ui/Badge';
import { Empty } from '../../ui/Empty';
import { Facts } from '../../ui/Facts';
import { Notice } from '../../ui/Notice';
import { Section } from '../../ui/Section';
import { Stat, Stats } from '../../ui/Stats';
import { FindingsAbout } from '../overview/Findings';
import { FilterResults } from './FilterResults';
import { Workers } from './Workers';

type Attempt = Subscription['last_attempts'][number];

export function Delivery({ subscription }: { subscription: Subscription }) {
  const {
    name,
    topic,
    detail,
    config,
    last_attempts: attempts,
    caught_up_in_seconds: caughtUp,
  } = subscription;
  const hasWorkers = isQueue(subscription);
  return (
    <>
      <FindingsAbout kind="subscription" name={name} />
      {detail && <Notice tone="neutral">{sentence(detail)}</Notice>}
      <Facts
        facts={{
          Topic: <a href={links.topic(topic)}>{topic}</a>,
          Delivery: hasWorkers && 'Queue: workers ask for messages',
          Endpoint: !hasWorkers && <code>{visible(config.endpoint ?? '')}</code>,
          'Share group': hasWorkers && config.share_group !== 'off' && (
            <code>{visible(config.share_group ?? '')}</code>
          ),
          Filter: config.filter !== 'off' && <code>{visible(config.filter ?? '')}</code>,
          Owner: <code>{visible(subscription.owner)}</code>,
          'Delivered by': subscription.node != null && (
            <a href={links.node(subscription.node)}>Node {subscription.node}</a>
          ),
        }}
      />
      <Stats>
        <Stat
          label="Lag"
          value={count(subscription.lag_messages)}
          note={
            caughtUp ? `caught up in ${seconds(caughtUp)}` : `oldest: ${seconds(subscription.lag_seconds)}`
          }
        />
        {hasWorkers && (
          <Stat
            label="Due"
            value={count(subscription.due_messages)}
            note={
              subscription.blocked_messages
                ? `${count(subscription.blocked_messages)} blocked by earlier ones`
                : 'wait for a worker'
            }
          />
        )}
        <Stat
          label={hasWorkers ? 'Leased' : 'In flight'}
          value={count(subscription.in_flight)}
          note={
            hasWorkers ? (
              <a href={links.queue(name, 'retries')}>{count(subscription.delayed_messages)} delayed</a>
            ) : (
              `${count(subscription.waiting_for_retry)} wait for a retry`
            )
          }
        />
        <Stat
          label={hasWorkers ? 'Accepted' : 'Delivered'}
          value={count(subscription.delivered)}
          note="since the node took over"
        />
        <Stat
          label={hasWorkers ? 'Failed attempts' : 'Refused attempts'}
          value={count(subscription.refused)}
          note="since the node took over"
        />
        <Stat
          label="Dead-lettered"
          value={count(subscription.dead_lettered)}
          note={<a href={links[kindOf(subscription)](name, 'dead-letters')}>Show causes</a>}
        />
      </Stats>
      <FilterResults subscription={subscription} />
      {hasWorkers && <Workers queue={subscription} />}
      <Charts>
        <HistoryChart title="Lag in messages" metric="subscription_lag_messages" name={name} unit="count" />
        <HistoryChart title="Dead letters" metric="dead_letters" name={`subscription/${name}`} unit="count" />
      </Charts>
      <Section title="Latest attempts">
        {attempts.length > 0 ? (
          <Grid
            label="Latest attempts"
            rows={attempts}
            columns={attemptColumns(subscription)}
            rowKey={({ partition, offset, at, attempt }) => `${partition}/${offset}/${attempt}/${at}`}
          />
        ) : (
          <NoAttempts subscription={subscription} />
        )}
      </Section>
    </>
  );
}

function NoAttempts({ subscription }: { subscription: Subscription }) {
  const { topic, totals } = subscription;
  if (totals && totals.delivered === 0 && (totals.filtered > 0 || subscription.filter_failure)) {
    return <Empty title="No attempts yet">The filter has not selected any message.</Empty>;
  }
  return (
    <Empty title="No attempts yet">
      Publish a record to <a href={links.topic(topic)}>{topic}</a>,{' '}
      {isQueue(subscription) ? 'and start a worker' : 'or select “Test endpoint”'}.
    </Empty>
  );
}

function attemptColumns(subscription: Subscription): Column<Attempt>[] {
  const { topic } = subscription;
  const hasWorkers = isQueue(subscription);
  return [
    {
      title: 'Message',
      cell: ({ partition, offset }) => (
        <a href={links.record(topic, partition, offset)}>
          {partition}/{offset}
        </a>
      ),
    },
    secondary(timeColumn('Time', (attempt) => attempt.at)),
    {
      title: 'Status',
      cell: ({ status, detail }) =>
        hasWorkers ? <OutcomeBadge detail={detail} /> : <StatusBadge status={status} />,
    },
    {
      title: hasWorkers ? 'Reason' : 'Response',
      cell: (attempt) => <code>{oneLine(attempt.detail)}</code>,
      layout: 'wide',
    },
    secondary(numberColumn('Attempt', (attempt) => attempt.attempt, count)),
    secondary(numberColumn('Duration', (attempt) => attempt.duration_ms, duration)),
  ];
}
