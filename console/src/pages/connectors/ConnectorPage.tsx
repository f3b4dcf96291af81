import { useQuery } from '@tanstack/preact-query';
import { connectorQuery } from '../../api/connectors';
import { ChangeButton } from '../../changes/ChangeButton';
import { settingChange, Settings } from '../../changes/Settings';
import { links } from '../../routing/links';
import type { Route } from '../../routing/route';
import { StateBadge } from '../../ui/Badge';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { Tabs } from '../../ui/Tabs';
import { workState } from '../workState';
import { connectorDeletion, connectorSettings, control, newCopy } from './changes';
import { Diagnosis } from './Diagnosis';
import { Progress } from './Progress';
import CONNECTOR_SETTINGS from './settingNotes.json';
import { Verification } from './Verification';

export function ConnectorPage({ name, tab }: Route) {
  const query = useQuery(connectorQuery(name));
  const { data } = query;
  const owner = connectorSettings(name);
  const actions = data && (
    <>
      <ChangeButton change={connectorDeletion(data)} />
      <ChangeButton change={newCopy(name)} />
      <ChangeButton change={control(name, 'restart')} />
      <ChangeButton change={control(name, data.state === 'paused' ? 'resume' : 'pause')} />
    </>
  );
  return (
    <Page
      title={name}
      parent={{ title: 'Connectors', href: links.connectors }}
      status={data && <StateBadge state={workState(data)} />}
      actions={actions}
    >
      <Loaded query={query}>
        {(connector) => (
          <Tabs
            base={links.connector(name)}
            current={tab}
            tabs={[
              { id: '', title: 'Progress', content: <Progress connector={connector} /> },
              { id: 'diagnosis', title: 'Diagnosis', content: <Diagnosis name={name} /> },
              { id: 'verification', title: 'Verification', content: <Verification name={name} /> },
              {
                id: 'settings',
                title: 'Settings',
                content: (
                  <Settings
                    owner={owner}
                    config={connector.config}
                    notes={CONNECTOR_SETTINGS}
                    tools={<ChangeButton change={settingChange(owner)} />}
                  />
                ),
              },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}
