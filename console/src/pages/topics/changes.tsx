import { partitionsQuery } from '../../api/cluster';
import { queryClient } from '../../api/queries';
import { send } from '../../api/send';
import { subscriptionsQuery } from '../../api/subscriptions';
import { changeTopic, createTopic, deleteTopic, describeTopic } from '../../api/topics';
import type { Change } from '../../changes/change';
import type { Configurable } from '../../changes/Settings';
import { count, counted, sum } from '../../format/numbers';
import { visible } from '../../format/text';
import { links } from '../../routing/links';
import { Facts } from '../../ui/Facts';
import { Field, TextField } from '../../ui/Field';
import { Notice } from '../../ui/Notice';

export const topicCreation: Change = {
  verb: 'Create topic',
  title: 'Create a topic',
  fields: (
    <>
      <Field label="Name" name="name" hint="Letters, digits, dots, dashes and underscores." required />
      <Field label="Partitions" name="partitions" type="number" min={1} initial="1" required />
      <Field
        label="Replicas"
        name="replicas"
        type="number"
        min={1}
        hint="By default 3, or the number of nodes if there are fewer."
      />
      <TextField
        label="Settings"
        name="config"
        rows={3}
        placeholder="retention_ms=86400000"
        hint="One name=value a line."
      />
    </>
  ),
  plan(form) {
    const name = form.text('name');
    const [partitions, replicas] = [form.number('partitions'), form.number('replicas')];
    const config = Object.fromEntries(form.pairs('config'));
    return {
      effect: (
        <>
          <p>A new topic is created. Its number of replicas cannot be changed later.</p>
          <Facts
            facts={{
              Name: visible(name),
              Partitions: partitions,
              Replicas: replicas ?? 'the default',
              ...config,
            }}
          />
        </>
      ),
      call: createTopic({ name, partitions, replication_factor: replicas, config }),
      report: () => `Created the topic ${name}.`,
      destination: links.topic(name),
    };
  },
};

export function topicDeletion(name: string): Change {
  return {
    verb: 'Delete',
    title: `Delete the topic ${name}`,
    right: { action: 'delete', resource: `topic:${name}` },
    isDestructive: true,
    typedName: name,
    async plan() {
      const [topic, records, subscriptions] = await Promise.all([
        send(describeTopic(name)),
        countRecords(name),
        queryClient.fetchQuery(subscriptionsQuery),
      ]);
      if (topic.config.protected === 'true')
        throw new Error(`the topic ${name} is protected: set protected to false in its settings first`);
      const readers = subscriptions
        .filter((subscription) => subscription.topic === name)
        .map((subscription) => subscription.name);
      return {
        effect: (
          <>
            <p>
              This deletes {counted(topic.partitions.length, 'partition')} with{' '}
              {records === null ? 'all records' : counted(records, 'record')}. It cannot be undone.
            </p>
            {readers.length > 0 && (
              <Notice tone="warning">These subscriptions read the topic: {readers.join(', ')}.</Notice>
            )}
          </>
        ),
        call: deleteTopic(name),
        report: () => `Deleted the topic ${name}.`,
        destination: links.topics,
      };
    },
  };
}

export function partitionIncrease(name: string): Change {
  return {
    verb: 'Add partitions',
    title: `Add partitions to ${name}`,
    right: { action: 'alter', resource: `topic:${name}` },
    isDestructive: true,
    fields: <Field label="New number of partitions" name="partitions" type="number" min={2} required />,
    async plan(form) {
      const partitions = form.number('partitions')!;
      const present = (await send(describeTopic(name))).partitions.length;
      if (partitions <= present)
        throw new Error(`the topic has ${counted(present, 'partition')}, and the number can only grow`);
      const { warnings } = await send(changeTopic(name, { partitions, dry_run: true }));
      return {
        effect: (
          <>
            <p>
              The topic grows from {count(present)} to {count(partitions)} partitions. Keys can move to other
              partitions. This cannot be undone.
            </p>
            {warnings?.map((warning) => (
              <Notice key={warning} tone="warning">
                {warning}
              </Notice>
            ))}
          </>
        ),
        basis: present,
        call: changeTopic(name, { partitions }),
        report: () => `${name} has ${count(partitions)} partitions.`,
      };
    },
  };
}

export function topicSettings(name: string): Configurable {
  return {
    name,
    right: { action: 'alter', resource: `topic:${name}` },
    describe: describeTopic(name),
    change: (config) => changeTopic(name, { config }),
    warning: (key) =>
      /^retention_|^cleanup_policy$/.test(key)
        ? 'Records that the new setting does not keep are deleted for good.'
        : undefined,
  };
}

/** Returns null for a caller who may not see the sizes of partitions. */
async function countRecords(topic: string): Promise<number | null> {
  const sizes = await queryClient.fetchQuery(partitionsQuery({ topic })).catch(() => null);
  return (
    sizes &&
    sum(
      sizes.partitions.map(
        (partition) => (partition.high_watermark ?? 0) - (partition.log_start_offset ?? 0),
      ),
    )
  );
}
