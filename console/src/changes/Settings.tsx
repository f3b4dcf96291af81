import type { ComponentChildren } from 'preact';
import type { Right } from '../api/access';
import type { Call } from '../api/call';
import { send } from '../api/send';
import { bytes, duration } from '../format/numbers';
import { visible } from '../format/text';
import { unitsOf, withoutUnit } from '../format/units';
import { actionsColumn, type Column } from '../table/column';
import { Table } from '../table/Table';
import { Badge } from '../ui/Badge';
import { Empty } from '../ui/Empty';
import { Facts } from '../ui/Facts';
import { Field } from '../ui/Field';
import { Notice } from '../ui/Notice';
import type { Change } from './change';
import { ChangeButton } from './ChangeButton';

type Config = Record<string, string>;

/** What settings mean, and their defaults if they have fixed ones. */
export type SettingNotes = Record<string, { meaning: string; initial?: string }>;

/** A topic, subscription or connector. */
export interface Configurable {
  name: string;
  right: Right;
  describe: Call<{ config: Config }>;
  /** A null value restores the default. */
  change: (config: Record<string, string | null>) => Call;
  /** What the response to a change adds to its report. */
  remark?: (response: unknown) => string;
  /** Warns of a consequence that cannot be undone. The user must then type the name of the cluster. */
  warning?: (key: string) => string | undefined;
}

export function Settings({
  owner,
  config,
  notes = {},
  tools,
}: {
  owner: Configurable;
  config: Config;
  notes?: SettingNotes;
  tools?: ComponentChildren;
}) {
  const columns: Column<[string, string]>[] = [
    {
      title: 'Setting',
      value: ([key]) => key,
      cell: ([key]) => (
        <>
          <code>{visible(key)}</code>
          {notes[key] && <div class="muted">{notes[key].meaning}</div>}
        </>
      ),
      layout: 'wrap',
    },
    {
      title: 'Value',
      value: ([, value]) => value,
      cell: ([key, value]) => (
        <>
          <Value name={key} value={value} />{' '}
          {(notes[key]?.initial ?? value) !== value && <Badge tone="neutral">changed</Badge>}
        </>
      ),
      layout: 'wrap',
    },
    actionsColumn(([key, value]) => (
      <ChangeButton look="small" change={settingChange(owner, { key, value })} />
    )),
  ];
  return (
    <Table
      label="Settings"
      rows={Object.entries(config)}
      columns={columns}
      rowKey={([key]) => key}
      tools={tools}
      empty={<Empty title="No settings" />}
    />
  );
}

/** Changes the given setting, or asks for the name of one. */
export function settingChange(owner: Configurable, shown?: { key: string; value: string }): Change {
  const units = shown && unitsOf(shown.key);
  return {
    verb: shown ? 'Change' : 'Add setting',
    title: shown ? `Change ${shown.key} of ${owner.name}` : `Add a setting to ${owner.name}`,
    right: owner.right,
    fields: (
      <>
        {!shown && <Field label="Setting" name="key" required />}
        <Field
          label="Value"
          name="value"
          initial={shown?.value}
          hint={`${units ? `A number, with or without a unit: ${Object.keys(units).join(', ')}. ` : ''}An empty value restores the default.`}
        />
      </>
    ),
    async plan(form) {
      const key = shown?.key ?? form.text('key');
      const value = withoutUnit(key, form.text('value')) || null;
      const present = (await send(owner.describe)).config[key] ?? null;
      const warning = owner.warning?.(key);
      return {
        effect: (
          <>
            {shown && present !== shown.value && (
              <Notice tone="warning">The value has changed since you opened this form.</Notice>
            )}
            <Facts
              facts={{
                Setting: <code>{visible(key)}</code>,
                Now: <Value name={key} value={present} />,
                Afterwards: <Value name={key} value={value} />,
              }}
            />
            {warning && <Notice tone="warning">{warning}</Notice>}
          </>
        ),
        isDestructive: warning !== undefined,
        basis: present,
        call: owner.change({ [key]: value }),
        report: (response) => `Changed ${key} of ${owner.name}.${owner.remark?.(response) ?? ''}`,
      };
    },
  };
}

function Value({ name, value }: { name: string; value: string | null }) {
  if (value === null) return <span class="muted">the default</span>;
  const format = /[._]ms$/.test(name) ? duration : /[._]bytes$/.test(name) ? bytes : null;
  return (
    <>
      <code>{visible(value)}</code> {format && value === '-1' && <span class="muted">(no limit)</span>}
      {format && Number(value) >= 1_000 && <span class="muted">({format(Number(value))})</span>}
    </>
  );
}
