import { resolveOffset } from '../../api/records';
import { send } from '../../api/send';
import { rewindSubscription, type Subscription } from '../../api/subscriptions';
import { describeTopic } from '../../api/topics';
import type { Change } from '../../changes/change';
import { counted, sum } from '../../format/numbers';
import { Time } from '../../ui/Time';
import { TimeField } from '../../ui/TimeField';
import { alterRight } from './changes';
import { Recipient } from './Recipient';

export function rewind({ name, topic, config }: Subscription): Change {
  return {
    verb: 'Rewind',
    title: `Rewind ${name}`,
    right: alterRight(name),
    isDestructive: true,
    fields: <TimeField name="time" />,
    async plan(form) {
      const time = form.time('time')!;
      const { partitions } = await send(describeTopic(topic));
      const starts = await Promise.all(
        partitions.map(({ partition }) => resolveOffset(topic, partition, { time })),
      );
      const messages = sum(starts.map(({ offset, highWatermark }) => highWatermark - offset));
      return {
        effect: (
          <p>
            The topic {topic} has <strong>{counted(messages, 'message')}</strong> since <Time at={time} />.
            They are delivered to <Recipient config={config} />, even if they were delivered before.
            {config.filter !== 'off' && ' The filter of the subscription still applies.'}
          </p>
        ),
        call: rewindSubscription(name, { timestamp: time }),
        report: () => `The rewind of ${name} has begun.`,
      };
    },
  };
}
