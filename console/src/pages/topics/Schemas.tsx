import { useQuery } from '@tanstack/preact-query';
import type { Bodies } from '../../api/call';
import { queryClient } from '../../api/queries';
import { registerSchema, type Schema, schemasQuery, type Topic } from '../../api/topics';
import type { Change } from '../../changes/change';
import { ChangeButton } from '../../changes/ChangeButton';
import { sentence } from '../../format/text';
import { Json } from '../../records/PayloadView';
import { redirect, useParameter, withParameters } from '../../routing/location';
import { Difference } from '../../ui/Difference';
import { Empty } from '../../ui/Empty';
import { SelectField, TextField } from '../../ui/Field';
import { Loaded } from '../../ui/Loaded';
import { Time } from '../../ui/Time';
import { SubjectLinks, useSubjects } from './subjects';

const NO_COMPARISON = 'none';

const indented = (schema: Schema | undefined) => (schema ? JSON.stringify(schema.schema, null, 2) : '');

export function Schemas({ topic }: { topic: Topic }) {
  const subjects = useSubjects(topic.name);
  return (
    <Loaded query={useQuery(schemasQuery(topic.name))}>
      {({ versions }) =>
        versions.length > 0 ? (
          <Versions topic={topic} versions={versions} />
        ) : subjects.length > 0 ? (
          <Empty title="Schemas in the registry">
            See <SubjectLinks subjects={subjects} />.
          </Empty>
        ) : (
          <Empty title="No schema">
            With a JSON Schema, the topic refuses records that do not match.{' '}
            <ChangeButton change={registration(topic)} />
          </Empty>
        )
      }
    </Loaded>
  );
}

function Versions({ topic, versions }: { topic: Topic; versions: Schema[] }) {
  const find = (number: string) => versions.find(({ version }) => String(version) === number);
  const shown = find(useParameter('version')) ?? versions.at(-1)!;
  const base = find(useParameter('base') || String(shown.version - 1));
  const options = versions
    .map(({ version }): [string, string] => [`${version}`, `Version ${version}`])
    .reverse();
  return (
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
        <ChangeButton change={registration(topic, versions.at(-1))} />
      </div>
      <p class="muted">
        Registered <Time at={shown.created_at} />. Compatibility of new versions:{' '}
        {topic.config.schema_compatibility}.
      </p>
      {base ? (
        <Difference before={indented(base)} after={indented(shown)} />
      ) : (
        <pre class="payload wrapped" role="group" aria-label="Schema" tabIndex={0}>
          <Json text={indented(shown)} />
        </pre>
      )}
    </>
  );
}

function registration({ name, config }: Topic, shown?: Schema): Change<Bodies['RegisteredBody']> {
  return {
    verb: 'Register version',
    title: `Register a schema for ${name}`,
    right: { action: 'alter', resource: `topic:${name}` },
    fields: (
      <TextField
        label="JSON Schema"
        name="schema"
        rows={16}
        initial={indented(shown) || '{\n  "type": "object"\n}'}
        required
      />
    ),
    async plan(form) {
      const schema = form.text('schema');
      const after = JSON.stringify(JSON.parse(schema), null, 2);
      const latest = (await queryClient.fetchQuery({ ...schemasQuery(name), staleTime: 0 })).versions.at(-1);
      const version = latest?.version ?? 0;
      return {
        effect: (
          <>
            <p>
              This becomes version {version + 1}, and new records must match it.{' '}
              {latest &&
                `The cluster checks its compatibility (${config.schema_compatibility}) with version ${version}.`}
            </p>
            <Difference before={indented(latest)} after={after} />
          </>
        ),
        basis: version,
        call: registerSchema(name, schema, version),
        report: ({ version, created, warnings = [] }) =>
          [
            created ? `Registered version ${version}.` : `The schema equals version ${version}.`,
            ...warnings.map(sentence),
          ].join(' '),
      };
    },
  };
}
