import type { Right } from '../../api/access';
import type { Bodies } from '../../api/call';
import {
  changeConnector,
  type Connector,
  controlConnector,
  copyAgain,
  createConnector,
  deleteConnector,
  describeConnector,
} from '../../api/connectors';
import { send } from '../../api/send';
import type { Change } from '../../changes/change';
import type { Configurable } from '../../changes/Settings';
import { sentence, visible } from '../../format/text';
import { links } from '../../routing/links';
import { Facts } from '../../ui/Facts';
import { CheckField, Field, TextField } from '../../ui/Field';
import { Notice } from '../../ui/Notice';

const right = (action: Right['action'], name: string): Right => ({ action, resource: `connector:${name}` });

const CONTROLS = {
  pause: {
    verb: 'Pause',
    done: 'Paused',
    effect: 'Capture stops. The database keeps its log meanwhile, so its disk fills.',
  },
  resume: { verb: 'Resume', done: 'Resumed', effect: 'Capture continues where it has stopped.' },
  restart: {
    verb: 'Restart',
    done: 'Restarting',
    effect: 'The connector connects to the database again at once, and continues where it has stopped.',
  },
};

export const connectorCreation: Change = {
  verb: 'Create connector',
  title: 'Create a connector',
  fields: (
    <>
      <Field label="Name" name="name" required />
      <Field
        label="Database"
        name="database"
        placeholder="postgres://app:${file:shop-password}@db.example.com/shop"
        required
      />
      <Field
        label="Tables"
        name="tables"
        placeholder="public.orders,public.customers"
        hint="By default all tables."
      />
      <TextField label="Other properties" name="config" rows={3} hint="One name=value a line." />
    </>
  ),
  async plan(form) {
    const name = form.text('name');
    const config: Record<string, string> = {
      ...Object.fromEntries(form.pairs('config')),
      'database.url': form.text('database'),
    };
    if (form.text('tables')) config['table.include.list'] = form.text('tables');
    const checked = await send(createConnector({ name, config, dry_run: true }));
    return {
      effect: (
        <>
          <p>
            The connector creates a replication slot in the database, copies the tables, and then captures
            their changes.
          </p>
          <Facts facts={checked.config} />
          {checked.warnings.map(({ property, message }) => (
            <Notice tone="warning">
              <code>{property}</code> {sentence(message)}
            </Notice>
          ))}
        </>
      ),
      call: createConnector({ name, config }),
      report: () => `Created the connector ${name}.`,
      destination: links.connector(name),
    };
  },
};

export function control(name: string, command: keyof typeof CONTROLS): Change {
  const { verb, done, effect } = CONTROLS[command];
  return {
    verb,
    title: `${verb} ${name}`,
    right: right('alter', name),
    plan: () => ({
      effect: <p>{effect}</p>,
      call: controlConnector(name, command),
      report: () => `${done} ${name}.`,
    }),
  };
}

export function newCopy(name: string): Change {
  return {
    verb: 'Copy again',
    title: `Copy the tables of ${name} again`,
    right: right('alter', name),
    fields: (
      <Field
        label="Tables"
        name="tables"
        placeholder="public.orders"
        hint="With commas between. By default all tables of the connector."
      />
    ),
    plan(form) {
      const tables = form
        .text('tables')
        .split(',')
        .map((table) => table.trim())
        .filter(Boolean);
      return {
        effect: (
          <p>
            Each row of {visible(tables.join(', ')) || 'all tables'} is read from the database and written to
            its topic again. Consumers receive these rows once more.
          </p>
        ),
        call: copyAgain(name, tables),
        report: () => `The copy of ${name} has begun.`,
      };
    },
  };
}

export function connectorDeletion({ name, slot }: Connector): Change<Bodies['ConnectorResultBody']> {
  return {
    verb: 'Delete',
    title: `Delete the connector ${name}`,
    right: right('delete', name),
    isDestructive: true,
    typedName: name,
    fields: <CheckField label="Delete it also if its replication slot cannot be dropped" name="force" />,
    plan: (form) => ({
      effect: (
        <>
          <p>
            This drops the replication slot {slot && <code>{slot}</code>} and the publication that the
            connector has created. Its topics stay.
          </p>
          {form.isChecked('force') && (
            <Notice tone="warning">
              A slot that is left makes the database keep its log until someone drops it.
            </Notice>
          )}
        </>
      ),
      call: deleteConnector(name, form.isChecked('force') ? { force: true } : {}),
      report: ({ detail }) => `Deleted the connector ${name}. ${detail ? sentence(detail) : ''}`,
      destination: links.connectors,
    }),
  };
}

export function connectorSettings(name: string): Configurable {
  return {
    name,
    right: right('alter', name),
    describe: describeConnector(name),
    change: (config) => changeConnector(name, { config }),
  };
}
