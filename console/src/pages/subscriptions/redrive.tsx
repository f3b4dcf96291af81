import type { Bodies } from '../../api/call';
import type { TopicRecord } from '../../api/records';
import { send } from '../../api/send';
import { redriveSubscription, type Subscription } from '../../api/subscriptions';
import type { Change, Plan } from '../../changes/change';
import { count, counted } from '../../format/numbers';
import { Field } from '../../ui/Field';
import { Notice } from '../../ui/Notice';
import { alterRight } from './changes';
import { Recipient } from './Recipient';

export function redrive(subscription: Subscription, filter = ''): Change {
  return {
    verb: 'Redrive',
    title: `Redrive the dead letters of ${subscription.name}`,
    right: alterRight(subscription.name),
    fields: (
      <>
        <Field
          label="Filter (CEL)"
          name="filter"
          initial={filter}
          hint="By default all dead letters that were not redriven yet."
        />
        <Field label="Maximum number of messages" name="max" type="number" min={1} />
        <Field
          label="Attempts per second"
          name="rate"
          type="number"
          min={1}
          hint="By default there is no limit."
        />
      </>
    ),
    plan: (form) =>
      plan(subscription, {
        filter: form.text('filter') || undefined,
        max_messages: form.number('max'),
        rate: form.number('rate'),
      }),
  };
}

export function redriveOne(subscription: Subscription, { partition, offset }: TopicRecord): Change {
  return {
    verb: 'Redrive',
    title: `Redrive the dead letter ${partition}/${offset}`,
    right: alterRight(subscription.name),
    plan: () => plan(subscription, { filter: `partition == ${partition} && offset == ${offset}` }),
  };
}

async function plan({ name, config }: Subscription, request: Bodies['RedriveBody']): Promise<Plan> {
  const { messages } = await send(redriveSubscription(name, { ...request, dry_run: true }));
  if (!messages)
    throw new Error(
      'there is nothing to redrive: no dead letter matches, or all that match were redriven already, or too often',
    );
  return {
    effect: (
      <>
        <p>
          This delivers <strong>{counted(messages, 'message')}</strong> again to <Recipient config={config} />
          {request.rate && `, at most ${count(request.rate)} a second`}. A message that fails again becomes a
          new dead letter.
        </p>
        {config.paused === 'true' && (
          <Notice tone="warning">The subscription is paused. The messages wait until it is resumed.</Notice>
        )}
      </>
    ),
    // Dead letters that arrive after the preview are not part of what the user has confirmed.
    call: redriveSubscription(name, { ...request, max_messages: messages }),
    report: () => `The redrive of ${counted(messages, 'message')} has begun.`,
  };
}
