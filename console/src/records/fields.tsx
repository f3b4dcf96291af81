import type { TopicRecord } from '../api/records';
import { membersOf, unescapeJson } from '../format/json';
import { UNKNOWN } from '../format/numbers';
import { oneLine } from '../format/text';
import { redirect, useParameter, withParameters } from '../routing/location';
import type { Column } from '../table/column';

const RECORDS_SAMPLED = 20;
const FIELDS_OFFERED = 24;

/** Fields of the values, and of objects in them, such as `after.id` of a change event. */
function fieldsOf(record: TopicRecord): Map<string, string> {
  return new Map(
    [...membersOf(record.value_decoded?.json ?? record.value ?? '')].flatMap(
      ([name, json]): [string, string][] => {
        const inner = [...membersOf(json)];
        return inner.length > 0 ? inner.map(([key, value]) => [`${name}.${key}`, value]) : [[name, json]];
      },
    ),
  );
}

function useChosen(): string[] {
  return useParameter('columns').split(',').filter(Boolean);
}

export function useFieldColumns(records: TopicRecord[]): Column<TopicRecord>[] {
  const chosen = useChosen();
  const fields = new Map(chosen.length > 0 ? records.map((record) => [record, fieldsOf(record)]) : []);
  return chosen.map((name) => ({
    title: `.${oneLine(name, 40)}`,
    cell: (record) => (
      <code>
        <bdi>{oneLine(unescapeJson(fields.get(record)?.get(name) ?? UNKNOWN), 60)}</bdi>
      </code>
    ),
  }));
}

/** Offers the fields of the first records as columns. */
export function FieldChoice({ records }: { records: TopicRecord[] }) {
  const chosen = useChosen();
  const found = records.slice(0, RECORDS_SAMPLED).flatMap((record) => [...fieldsOf(record).keys()]);
  const offered = [...new Set(found)].filter((name) => name && !name.includes(',')).slice(0, FIELDS_OFFERED);
  const names = [...new Set([...offered, ...chosen])];
  if (names.length === 0) return null;
  const toggle = (name: string) => {
    const next = chosen.includes(name) ? chosen.filter((other) => other !== name) : [...chosen, name];
    redirect(withParameters({ columns: next.join(',') }));
  };
  return (
    <fieldset class="row" aria-label="Fields as columns">
      <span class="muted">Columns</span>
      {names.map((name) => (
        <button
          key={name}
          type="button"
          class={`button small ${chosen.includes(name) ? 'primary' : ''}`}
          aria-pressed={chosen.includes(name)}
          onClick={() => toggle(name)}
        >
          {oneLine(name, 40)}
        </button>
      ))}
    </fieldset>
  );
}
