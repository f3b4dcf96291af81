import { useMemo } from 'preact/hooks';
import type { RegistrySchema } from '../../api/subjects';
import { indentJson } from '../../format/json';
import { UNKNOWN } from '../../format/numbers';
import { oneLine, visible } from '../../format/text';
import { Json } from '../../records/PayloadView';
import { links } from '../../routing/links';

/** Larger JSON is shown without colours, whose elements would freeze the page. */
const COLOURED_CHARACTERS_MAX = 64 << 10;

export const FORMATS: Record<string, string> = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' };

/** Ids and versions have no separators of thousands. */
export const identifier = (value: number | null | undefined) => `${value ?? UNKNOWN}`;

/** The registry stores JSON in one line. */
export function laidOut({ schema, schema_type }: RegistrySchema): string {
  if (schema_type === 'PROTOBUF') return schema.trimEnd();
  return indentJson(schema)
    .map(({ text }) => text)
    .join('');
}

export function SchemaText({ schema }: { schema: RegistrySchema }) {
  const text = useMemo(() => laidOut(schema), [schema]);
  const isColoured = schema.schema_type !== 'PROTOBUF' && text.length <= COLOURED_CHARACTERS_MAX;
  return (
    // biome-ignore lint/a11y: the keyboard must be able to scroll a long schema
    <pre class="payload wrapped" role="group" aria-label="Schema" tabIndex={0}>
      {isColoured ? <Json text={schema.schema} /> : visible(text)}
    </pre>
  );
}

export function References({ schema }: { schema: RegistrySchema }) {
  return (
    <>
      {schema.references.map((reference) => (
        <div>
          <code>{oneLine(reference.name)}</code> is <VersionLink {...reference} />
        </div>
      ))}
    </>
  );
}

export function VersionLink({ subject, version }: { subject: string; version: number }) {
  return (
    <a href={links.subjectVersion(subject, version)}>
      <bdi>{oneLine(subject)}</bdi>, version {version}
    </a>
  );
}
