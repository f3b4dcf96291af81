import { useQuery } from '@tanstack/preact-query';
import type { Bodies } from '../../api/call';
import { schemaQuery, subjectsQuery } from '../../api/subjects';
import { count } from '../../format/numbers';
import { links } from '../../routing/links';
import { useParameter } from '../../routing/location';
import { type Column, linkColumn, numberColumn, secondary, timeColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Facts } from '../../ui/Facts';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { FORMATS, identifier, References, SchemaText, VersionLink } from './SchemaText';

const COLUMNS: Column<Bodies['SubjectLine']>[] = [
  linkColumn('Subject', (row) => row.name, links.subject),
  { title: 'Format', value: (row) => row.latest && FORMATS[row.latest.schema_type] },
  numberColumn('Latest version', (row) => row.latest?.version, identifier),
  secondary(numberColumn('Id', (row) => row.latest?.id, identifier)),
  secondary(numberColumn('Deleted versions', (row) => row.deleted_versions, count)),
  secondary({ title: 'Compatibility', value: (row) => row.settings.compatibility }),
  secondary(timeColumn('Registered', (row) => row.latest?.created_at)),
];

export function SubjectsPage() {
  const id = useParameter('id');
  return /^\d+$/.test(id) ? <SchemaPage id={Number(id)} /> : <SubjectList />;
}

function SubjectList() {
  return (
    <Page title="Subjects">
      <Loaded query={useQuery(subjectsQuery)}>
        {(subjects) => (
          <Table
            label="Subjects"
            rows={subjects}
            columns={COLUMNS}
            rowKey={(row) => row.name}
            empty={
              <Empty title="No subjects" command="flotilla subject register orders-value --file order.avsc">
                Serializers register their Avro, Protobuf and JSON Schemas here. You can also register a file:
              </Empty>
            }
          />
        )}
      </Loaded>
    </Page>
  );
}

/** A record names only an id, which several subjects can have. */
function SchemaPage({ id }: { id: number }) {
  return (
    <Page title={`Schema ${id}`} parent={{ title: 'Subjects', href: links.subjects }}>
      <Loaded query={useQuery(schemaQuery(id))}>
        {(schema) => (
          <>
            <Facts
              facts={{
                Format: FORMATS[schema.schema_type],
                GUID: <code>{schema.guid}</code>,
                Versions:
                  schema.versions.length > 0 &&
                  schema.versions.map((version) => (
                    <div>
                      <VersionLink {...version} />
                      {version.deleted && ' (deleted)'}
                    </div>
                  )),
                References: schema.references.length > 0 && <References schema={schema} />,
              }}
            />
            <SchemaText schema={schema} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
