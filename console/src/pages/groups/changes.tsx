import { useState } from 'preact/hooks';
import { deleteGroup, describeGroup, type Group, setOffsets } from '../../api/groups';
import { resolveOffset, type Start } from '../../api/records';
import { send } from '../../api/send';
import { describeTopic } from '../../api/topics';
import type { Change } from '../../changes/change';
import { count, counted, sum } from '../../format/numbers';
import { links } from '../../routing/links';
import { type Column, numberColumn } from '../../table/column';
import { Grid } from '../../table/Grid';
import { Field, SelectField } from '../../ui/Field';
import type { FormValues } from '../../ui/Form';
import { Notice } from '../../ui/Notice';
import { TimeField } from '../../ui/TimeField';

/** The committed offset of one partition before and after a reset. */
interface Move {
  partition: number;
  before: number | null;
  /** The oldest unread offset. Without a committed offset, all records of the partition are unread. */
  unread: number;
  after: number;
  highWatermark: number;
}

const TARGETS: [string, string][] = [
  ['earliest', 'The oldest record'],
  ['latest', 'The end: skip all unread records'],
  ['time', 'A time'],
  ['offset', 'An offset'],
];

const MOVE_COLUMNS: Column<Move>[] = [
  numberColumn('Partition', (move) => move.partition, count),
  numberColumn('Offset now', (move) => move.before, count),
  numberColumn('New offset', (move) => move.after, count),
  numberColumn('New lag', (move) => move.highWatermark - move.after, count),
];

export function offsetReset({ group: name, partitions }: Group): Change {
  return {
    verb: 'Reset offsets',
    title: `Reset the offsets of ${name}`,
    right: { action: 'consume', resource: `group:${name}` },
    isDestructive: true,
    fields: <ResetFields topics={[...new Set(partitions.map((lag) => lag.topic))]} />,
    async plan(form) {
      const topic = form.text('topic');
      const moves = await planMoves(await describeIdleGroup(name), topic, form);
      const distances = moves.map(({ unread, after }) => after - unread);
      const skipped = sum(distances.filter((distance) => distance > 0));
      const repeated = -sum(distances.filter((distance) => distance < 0));
      return {
        effect: (
          <>
            <Notice tone={skipped > 0 ? 'warning' : 'neutral'}>
              The group skips {counted(skipped, 'record')} of {topic}, and reads{' '}
              {counted(Math.abs(repeated), 'record')} again.
            </Notice>
            <Grid label="New offsets" rows={moves} columns={MOVE_COLUMNS} rowKey={(move) => move.partition} />
          </>
        ),
        basis: moves.map((move) => move.before),
        call: setOffsets(
          name,
          moves.map(({ partition, after }) => ({ topic, partition, offset: after })),
        ),
        report: () => `Reset ${counted(moves.length, 'offset')} of ${name}.`,
      };
    },
  };
}

export function groupDeletion(name: string): Change {
  return {
    verb: 'Delete',
    title: `Delete the group ${name}`,
    right: { action: 'delete', resource: `group:${name}` },
    isDestructive: true,
    typedName: name,
    async plan() {
      const { partitions } = await describeIdleGroup(name);
      const offsets = partitions.filter((lag) => lag.committed_offset != null);
      return {
        effect: (
          <p>
            This deletes {counted(offsets.length, 'committed offset')}. A consumer that joins later starts
            like a new group. No records are deleted.
          </p>
        ),
        call: deleteGroup(name),
        report: () => `Deleted the group ${name}.`,
        destination: links.groups,
      };
    },
  };
}

function ResetFields({ topics }: { topics: string[] }) {
  const [target, setTarget] = useState('earliest');
  return (
    <>
      <SelectField
        label="Topic"
        name="topic"
        options={topics.map((topic) => [topic, topic])}
        initial={topics[0]}
      />
      <SelectField
        label="Continue at"
        name="target"
        options={TARGETS}
        initial={target}
        onChange={setTarget}
      />
      {target === 'time' && <TimeField name="time" />}
      {target === 'offset' && <Field label="Offset" name="offset" type="number" min={0} required />}
      <Field
        label="Partition"
        name="partition"
        type="number"
        min={0}
        required={target === 'offset'}
        hint={target !== 'offset' && 'By default all partitions.'}
      />
    </>
  );
}

async function describeIdleGroup(name: string): Promise<Group> {
  const group = await send(describeGroup(name));
  if (group.members.length > 0)
    throw new Error(`the group has ${counted(group.members.length, 'member')}: stop its consumers first`);
  return group;
}

async function planMoves(group: Group, topic: string, form: FormValues): Promise<Move[]> {
  const only = form.number('partition');
  const partitions =
    only === undefined
      ? (await send(describeTopic(topic))).partitions.map(({ partition }) => partition)
      : [only];
  const [time, wanted] = [form.time('time'), form.number('offset')];
  const start: Start = time ? { time } : { offset: form.text('target') === 'latest' ? 'latest' : 'earliest' };
  return Promise.all(
    partitions.map(async (partition) => {
      const { offset, highWatermark } = await resolveOffset(topic, partition, start);
      if (wanted !== undefined && (wanted < offset || wanted > highWatermark)) {
        throw new Error(`partition ${partition} has the offsets ${count(offset)} to ${count(highWatermark)}`);
      }
      const committed = group.partitions.find((lag) => lag.topic === topic && lag.partition === partition);
      const before = committed?.committed_offset ?? null;
      const unread = before ?? (await resolveOffset(topic, partition, { offset: 'earliest' })).offset;
      return {
        partition,
        unread,
        before,
        after: wanted ?? offset,
        highWatermark,
      };
    }),
  );
}
