import { useState } from 'preact/hooks';
import type { Right } from '../../api/access';
import type { Bodies } from '../../api/call';
import { send } from '../../api/send';
import {
  changeSubscription,
  createSubscription,
  deadLetterTopic,
  deleteSubscription,
  describeSubscription,
  isQueue,
  kindOf,
  pauseSubscription,
  resumeSubscription,
  type Subscription,
  testSubscription,
} from '../../api/subscriptions';
import { describeTopic } from '../../api/topics';
import type { Change } from '../../changes/change';
import type { Configurable } from '../../changes/Settings';
import { counted, duration } from '../../format/numbers';
import { oneLine, visible } from '../../format/text';
import { links } from '../../routing/links';
import { Facts } from '../../ui/Facts';
import { Field, SelectField, TextField } from '../../ui/Field';
import { trialReport } from './FilterResults';

/** Access rules name a subscription as a group. */
export const alterRight = (name: string): Right => ({ action: 'alter', resource: `group:${name}` });

function DeliveryFields() {
  const [delivery, setDelivery] = useState('push');
  return (
    <>
      <SelectField
        label="Delivery"
        name="delivery"
        options={[
          ['push', 'Post to an endpoint'],
          ['pull', 'Queue: workers ask for messages'],
        ]}
        initial={delivery}
        onChange={setDelivery}
      />
      {delivery === 'push' && (
        <Field label="Endpoint" name="endpoint" placeholder="https://example.com/hook" required />
      )}
    </>
  );
}

const creation = (kind: 'subscription' | 'queue'): Change => ({
  verb: `Create ${kind}`,
  title: `Create a ${kind}`,
  fields: (
    <>
      <Field label="Name" name="name" required />
      <Field label="Topic" name="topic" required />
      {kind === 'subscription' && <DeliveryFields />}
      <SelectField
        label="Start"
        name="start"
        options={[
          ['latest', 'With the next message'],
          ['earliest', 'With the oldest message'],
        ]}
        initial="latest"
      />
      <TextField
        label="Settings"
        name="config"
        rows={3}
        placeholder="max_attempts=5"
        hint="One name=value a line."
      />
    </>
  ),
  async plan(form) {
    const [name, start] = [form.text('name'), form.text('start')];
    const endpoint = form.text('endpoint') || undefined;
    const config = Object.fromEntries(form.pairs('config'));
    if (kind === 'queue' || form.text('delivery') === 'pull') config.delivery = 'pull';
    const messages = start === 'earliest' ? 'all stored and new messages' : 'new messages';
    const topic = (await send(describeTopic(form.text('topic')))).name;
    return {
      effect: (
        <>
          <p>
            {isQueue({ config })
              ? `Workers can receive ${messages} of ${topic}. The cluster reads them with your rights.`
              : `The cluster posts ${messages} of ${topic} to the endpoint, with your right to read them.`}
          </p>
          <Facts
            facts={{ Name: visible(name), Endpoint: endpoint && <code>{visible(endpoint)}</code>, ...config }}
          />
        </>
      ),
      call: createSubscription({ name, topic, endpoint, start, config }),
      report: (created) =>
        `Created the ${kindOf({ config })} ${name}.${trialReport(created as Subscription)}`,
      destination: links[kindOf({ config })](name),
    };
  },
});

export const subscriptionCreation = creation('subscription');
export const queueCreation = creation('queue');

export function pause({ name }: Subscription): Change {
  return {
    verb: 'Pause',
    title: `Pause ${name}`,
    right: alterRight(name),
    plan: () => ({
      effect: (
        <p>
          Delivery stops, and the subscription keeps its position. Messages that reach the retention limit of
          the topic meanwhile become dead letters.
        </p>
      ),
      call: pauseSubscription(name),
      report: () => `Paused ${name}.`,
    }),
  };
}

export function resumption({ name, lag_messages: lag }: Subscription): Change {
  return {
    verb: 'Resume',
    title: `Resume ${name}`,
    right: alterRight(name),
    plan: () => ({
      effect: <p>Delivery continues{lag != null && ` with ${counted(lag, 'waiting message')}`}.</p>,
      call: resumeSubscription(name),
      report: () => `Resumed ${name}.`,
    }),
  };
}

export function endpointTest({ name, config }: Subscription): Change<Bodies['TestBody']> {
  return {
    verb: 'Test endpoint',
    title: `Test the endpoint of ${name}`,
    right: alterRight(name),
    plan: () => ({
      effect: (
        <p>
          This posts <code>{'{"test":true}'}</code> to <code>{visible(config.endpoint ?? '')}</code>. The
          position of the subscription does not change.
        </p>
      ),
      call: testSubscription(name),
      report({ accepted, status, duration_ms: ms, detail }) {
        const answer =
          status == null ? 'did not answer' : `answered with status ${status} after ${duration(ms)}`;
        if (!accepted) throw new Error(`the endpoint ${answer}: ${oneLine(detail)}`);
        return `The endpoint ${answer}.`;
      },
    }),
  };
}

export function subscriptionDeletion({ name, config, lag_messages: lag }: Subscription): Change {
  const kind = kindOf({ config });
  return {
    verb: 'Delete',
    title: `Delete the ${kind} ${name}`,
    right: { action: 'delete', resource: `group:${name}` },
    isDestructive: true,
    typedName: name,
    plan: () => ({
      effect: (
        <p>
          Delivery ends{lag ? `, and ${counted(lag, 'waiting message')} will not be delivered` : ''}. The dead
          letters stay in the topic {deadLetterTopic(name)}.
        </p>
      ),
      call: deleteSubscription(name),
      report: () => `Deleted the ${kind} ${name}.`,
      destination: links[`${kind}s`],
    }),
  };
}

export function subscriptionSettings(name: string): Configurable {
  return {
    name,
    right: alterRight(name),
    describe: describeSubscription(name),
    change: (config) => changeSubscription(name, { config }),
    remark: (changed) => trialReport(changed as Subscription),
  };
}
