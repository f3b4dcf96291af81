import { isQueue, type Subscription } from '../../api/subscriptions';
import { visible } from '../../format/text';

/** Where the messages of a subscription go, as part of a sentence. */
export function Recipient({ config }: Pick<Subscription, 'config'>) {
  return isQueue({ config }) ? <>the workers of the queue</> : <code>{visible(config.endpoint ?? '')}</code>;
}
