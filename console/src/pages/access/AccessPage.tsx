import { useQuery } from '@tanstack/preact-query';
import { keysQuery, rulesQuery } from '../../api/access';
import type { Bodies } from '../../api/call';
import { settingsQuery } from '../../api/settings';
import { ChangeButton } from '../../changes/ChangeButton';
import { links } from '../../routing/links';
import type { Route } from '../../routing/route';
import { actionsColumn, type Column, timeColumn } from '../../table/column';
import { Table } from '../../table/Table';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Notice } from '../../ui/Notice';
import { Page } from '../../ui/Page';
import { Tabs } from '../../ui/Tabs';
import { AccessTest } from './AccessTest';
import { grant, revocation } from './changes';
import { Quotas } from './Quotas';

const word = (index: number) => (rule: string) => rule.split(' ')[index];

const RULE_COLUMNS: Column<string>[] = [
  { title: 'Principal', value: word(0), layout: 'wrap' },
  { title: 'Action', value: word(1) },
  { title: 'Resource', value: (rule) => rule.split(' ').slice(2).join(' '), layout: 'wrap' },
  actionsColumn((rule) => <ChangeButton look="small" change={revocation(rule)} />),
];

export function AccessPage({ name: tab }: Route) {
  const isOff = useQuery(settingsQuery).data?.authentication === false;
  return (
    <Page title="Access" actions={<ChangeButton look="primary" change={grant} />}>
      {isOff && (
        <Notice tone="warning">
          Authentication is off, so every caller has full access. The rules apply with{' '}
          <code>auth.enabled=on</code>.
        </Notice>
      )}
      <Tabs
        base={links.access}
        current={tab}
        tabs={[
          { id: '', title: 'Rules', content: <Rules /> },
          { id: 'test', title: 'Test', content: <AccessTest /> },
          { id: 'keys', title: 'API keys', content: <Keys /> },
          { id: 'quotas', title: 'Quotas', content: <Quotas /> },
        ]}
      />
    </Page>
  );
}

function Rules() {
  return (
    <Loaded query={useQuery(rulesQuery)}>
      {({ rules }) => (
        <Table
          label="Rules"
          rows={rules}
          columns={RULE_COLUMNS}
          rowKey={(rule) => rule}
          empty={
            <Empty title="No rules" command="flotilla acl grant key:billing consume topic:orders">
              Without rules, only administrators have access.
            </Empty>
          }
        />
      )}
    </Loaded>
  );
}

function Keys() {
  return (
    <Loaded query={useQuery(keysQuery)}>
      {({ keys }) => (
        <Table
          label="API keys"
          rows={keys}
          rowKey={(key) => key.name}
          columns={[
            { title: 'Principal', value: (key) => `key:${key.name}` },
            { title: 'Id', value: (key) => key.id },
            timeColumn('Created', (key: Bodies['KeyBody']) => key.created_at_ms),
          ]}
          empty={
            <Empty title="No API keys" command="flotilla key create billing">
              The command line creates a key and prints it once:
            </Empty>
          }
        />
      )}
    </Loaded>
  );
}
