import { useState } from 'preact/hooks';
import type { Bodies } from '../../api/call';
import { Problem } from '../../api/problem';
import { publishRecord, type TopicRecord } from '../../api/records';
import type { Change, Plan } from '../../changes/change';
import { isJson } from '../../format/json';
import { bytes } from '../../format/numbers';
import { oneLine } from '../../format/text';
import { bytesOf, keyOf, type Payload, textOf, valueOf } from '../../records/payload';
import { Preview } from '../../records/Preview';
import { links } from '../../routing/links';
import { Facts } from '../../ui/Facts';
import { CheckField, Field, TextField } from '../../ui/Field';
import { useHasSchema } from './subjects';

type NewRecord = Pick<TopicRecord, 'key' | 'key_base64' | 'value' | 'value_base64' | 'headers'> & {
  partition?: number;
};

/** Publishes a record that the user types. */
export function publication(topic: string): Change<Bodies['OutcomesBody']> {
  return {
    verb: 'Publish record',
    title: `Publish a record to ${topic}`,
    right: { action: 'publish', resource: `topic:${topic}` },
    fields: (
      <>
        <Field label="Key" name="key" hint="Records with the same key keep their order." />
        <ValueFields />
        <EncodingField topic={topic} />
        <TextField
          label="Headers"
          name="headers"
          rows={2}
          placeholder="region=eu"
          hint="One name=value a line."
        />
        <Field
          label="Partition"
          name="partition"
          type="number"
          min={0}
          hint="By default the key selects it."
        />
      </>
    ),
    plan(form) {
      const key = form.exact('key') || undefined;
      const isTombstone = form.isChecked('tombstone');
      if (isTombstone && !key) throw new Error('a tombstone needs a key: enter the key that it deletes');
      const record = {
        key,
        value: isTombstone ? null : form.exact('value'),
        headers: form.pairs('headers').map(([key, value]) => ({ key, value })),
        partition: form.number('partition'),
      };
      return plan(topic, record, form.isChecked('encode'));
    },
  };
}

function ValueFields() {
  const [isTombstone, setTombstone] = useState(false);
  return (
    <>
      <TextField
        label="Value"
        name="value"
        rows={7}
        placeholder={isTombstone ? undefined : '{"order_id": 101}'}
        disabled={isTombstone}
      />
      <CheckField label="Tombstone: the value is null" name="tombstone" onChange={setTombstone} />
    </>
  );
}

function EncodingField({ topic }: { topic: string }) {
  if (!useHasSchema(`${topic}-value`)) return null;
  return (
    <CheckField label={`Encode the JSON with the latest version of ${topic}-value`} name="encode" initial />
  );
}

/** Publishes the key, value and headers of a record again, byte for byte. */
export function republication(topic: string, record: TopicRecord): Change<Bodies['OutcomesBody']> {
  const { key, key_base64, value, value_base64 } = record;
  // With the old message id, receivers would ignore the copy as a repetition.
  const headers = record.headers.filter((header) => header.key !== 'message-id');
  return {
    ...publication(topic),
    fields: undefined,
    plan: () => plan(topic, { key, key_base64, value, value_base64, headers }),
  };
}

function plan(topic: string, record: NewRecord, encodes = false): Plan<Bodies['OutcomesBody']> {
  const value = valueOf(record);
  return {
    effect: (
      <>
        <p>All consumers and subscriptions of {topic} receive this record. It cannot be taken back.</p>
        {!value && <p>In a compacted topic, a tombstone deletes the earlier records with its key.</p>}
        <Facts
          facts={{
            Key: <Preview payload={keyOf(record)} part="key" />,
            Value: <Preview payload={value} part="value" />,
            Size: value && `${bytes(bytesOf(value).length)} of ${formatOf(value)}`,
            Encoding: encodes && `with the latest version of ${topic}-value`,
            Headers: oneLine(record.headers.map((header) => header.key).join(', ')),
            Partition: record.partition,
          }}
        />
      </>
    ),
    // With a message id, a confirmation that is repeated after a failure stores the record once.
    call: publishRecord(topic, { ...record, message_id: newMessageId() }, { encode: encodes || null }),
    report({ outcomes }) {
      const outcome = outcomes[0]!;
      if ('code' in outcome) throw new Problem(outcome);
      return `Published to partition ${outcome.partition} at offset ${outcome.offset}.`;
    },
    destination: links.topic(topic),
  };
}

function formatOf(value: Payload): string {
  const text = textOf(value);
  if (text === null) return 'binary data';
  return isJson(text) ? 'JSON' : 'text, not JSON';
}

/** `crypto.randomUUID` is missing on pages without TLS. */
function newMessageId(): string {
  return `console-${Array.from(crypto.getRandomValues(new BigUint64Array(2)), (part) => part.toString(36)).join('')}`;
}
