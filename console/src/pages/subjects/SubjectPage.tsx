import { useQuery } from '@tanstack/preact-query';
import {
  type RegistrySchema,
  schemaQuery,
  type Subject,
  subjectQuery,
  type SubjectVersion,
} from '../../api/subjects';
import { topicsQuery } from '../../api/topics';
import { oneLine } from '../../format/text';
import { links } from '../../routing/links';
import { redirect, useParameter, withParameters } from '../../routing/location';
import type { Route } from '../../routing/route';
import { type Column, numberColumn, secondary, stateColumn, timeColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { CopyButton } from '../../ui/CopyButton';
import { Difference } from '../../ui/Difference';
import { Empty } from '../../ui/Empty';
import { Facts } from '../../ui/Facts';
import { SelectField } from '../../ui/Field';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { Section } from '../../ui/Section';
import { FORMATS, identifier, laidOut, References, SchemaText } from './SchemaText';

const NO_COMPARISON = 'none';

const COLUMNS: Column<SubjectVersion>[] = [
  {
    title: 'Version',
    value: (row) => row.version,
    cell: (row) => <a href={links.subjectVersion(row.subject, row.version)}>Version {row.version}</a>,
  },
  numberColumn('Id', (row) => row.id, identifier),
  secondary({ title: 'Format', value: (row) => FORMATS[row.schema_type] }),
  stateColumn((row) => (row.deleted ? 'deleted' : 'active')),
  secondary(timeColumn('Registered', (row) => row.created_at)),
];

export function SubjectPage({ name }: Route) {
  return (
    <Page title={name} parent={{ title: 'Subjects', href: links.subjects }}>
      <Loaded query={useQuery(subjectQuery(name))}>
        {(subject) => (
          <>
            <Summary subject={subject} />
            {subject.versions.length > 0 && <Comparison versions={subject.versions} />}
            <Section title="Versions">
              <Table
                label="Versions"
                rows={subject.versions}
                columns={COLUMNS}
                rowKey={(row) => `${row.version}`}
                defaultSort="-version"
                empty={<Empty title="No versions">No schema is registered under this name.</Empty>}
              />
            </Section>
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Summary({ subject: { name, settings } }: { subject: Subject }) {
  const owner = /^(.+)-(key|value)$/.exec(name)?.[1];
  const topic = useQuery(topicsQuery).data?.find((topic) => topic.name === owner);
  const source = (setting: string) => (settings.inherited.includes(setting) ? ' (default)' : '');
  return (
    <Facts
      facts={{
        Topic: topic && <a href={links.topic(topic.name)}>{topic.name}</a>,
        Compatibility: settings.compatibility + source('compatibility'),
        Mode: settings.mode + source('mode'),
      }}
    />
  );
}

function Comparison({ versions }: { versions: SubjectVersion[] }) {
  const find = (number: string) => versions.find(({ version }) => String(version) === number);
  const active = versions.filter(({ deleted }) => !deleted);
  // biome-ignore lint/style/noNonNullAssertion: the caller shows this only for a subject with versions
  const shown = find(useParameter('version')) ?? active.at(-1) ?? versions.at(-1)!;
  const chosenBase = useParameter('base');
  const base = chosenBase ? find(chosenBase) : active.findLast(({ version }) => version < shown.version);
  const options = versions
    .map(({ version, id, deleted }): [string, string] => [
      `${version}`,
      `Version ${version} (id ${id}${deleted ? ', deleted' : ''})`,
    ])
    .reverse();
  return (
    <Section title="Schema">
      <Loaded query={useQuery(schemaQuery(shown.id))}>
        {(schema) => (
          <>
            <div class="row spread bottom">
              <div class="row bottom">
                <SelectField
                  label="Show"
                  name="version"
                  options={options}
                  initial={`${shown.version}`}
                  onChange={(version) => redirect(withParameters({ version, base: null }))}
                />
                <SelectField
                  label="Compare with"
                  name="base"
                  options={[[NO_COMPARISON, 'Nothing'], ...options]}
                  initial={base ? `${base.version}` : NO_COMPARISON}
                  onChange={(base) => redirect(withParameters({ base }))}
                />
              </div>
              <CopyButton label="Copy schema" text={() => laidOut(schema)} />
            </div>
            {schema.references.length > 0 && <Facts facts={{ References: <References schema={schema} /> }} />}
            {base ? <Changes baseId={base.id} schema={schema} /> : <SchemaText schema={schema} />}
          </>
        )}
      </Loaded>
    </Section>
  );
}

function Changes({ baseId, schema }: { baseId: number; schema: RegistrySchema }) {
  return (
    <Loaded query={useQuery(schemaQuery(baseId))}>
      {(base) => <Difference before={compared(base)} after={compared(schema)} />}
    </Loaded>
  );
}

/** Two versions can differ only in their references. */
function compared(schema: RegistrySchema): string {
  const references = schema.references.map(
    ({ name, subject, version }) => `// reference: ${oneLine(`${name}=${subject}:${version}`, 2_000)}\n`,
  );
  return references.join('') + laidOut(schema);
}
