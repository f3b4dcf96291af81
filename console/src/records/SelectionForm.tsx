import { useState } from 'preact/hooks';
import { navigate, withParameters } from '../routing/location';
import { Field, SelectField } from '../ui/Field';
import { Form, type FormValues } from '../ui/Form';
import { TimeField } from '../ui/TimeField';
import type { Selection } from './selection';

const STARTS: [string, string][] = [
  ['', 'Newest'],
  ['oldest', 'Oldest'],
  ['time', 'A time'],
  ['offset', 'An offset'],
  ['live', 'Live tail'],
];

interface Props {
  selection: Selection;
  partitions: number;
  onSearch: () => void;
}

export function SelectionForm({ selection, partitions, onSearch }: Props) {
  const [from, setFrom] = useState(selection.from);
  const numbers = Array.from({ length: partitions }, (_, index): [string, string] => [
    `${index}`,
    `${index}`,
  ]);

  function submit(form: FormValues): void {
    navigate(
      withParameters({
        from,
        partition: form.text('partition'),
        offset: form.text('offset'),
        time: form.time('time'),
        key: form.exact('key'),
        text: form.exact('text'),
        filter: form.text('filter'),
      }),
    );
    onSearch();
  }

  return (
    <Form class="selection" onSubmit={submit}>
      <SelectField label="Start" name="from" options={STARTS} initial={from} onChange={setFrom} />
      {/* An offset has a meaning only within one partition. */}
      <SelectField
        label="Partition"
        name="partition"
        options={from === 'offset' ? numbers : [['', 'All'], ...numbers]}
        initial={selection.partition}
      />
      {from === 'offset' && (
        <Field
          label="Offset"
          name="offset"
          type="number"
          min={0}
          initial={selection.offset || '0'}
          required
        />
      )}
      {from === 'time' && <TimeField name="time" initial={selection.time} />}
      <Field label="Contains" name="text" initial={selection.text} placeholder="Any text" />
      <Field label="Key" name="key" initial={selection.key} placeholder="Exact key" />
      {from !== 'live' && (
        <Field
          label="Filter (CEL)"
          name="filter"
          initial={selection.filter}
          placeholder="message.total > 100 && headers.region == 'eu'"
        />
      )}
      <button class="button primary">{from === 'live' ? 'Follow' : 'Search'}</button>
    </Form>
  );
}
