import { useQuery } from '@tanstack/preact-query';
import { useVisibleCluster } from '../../api/cluster';
import type { TopicRecord } from '../../api/records';
import { isInternal, type Topic, topicQuery } from '../../api/topics';
import { ChangeButton } from '../../changes/ChangeButton';
import { settingChange, Settings } from '../../changes/Settings';
import { bytes, counted } from '../../format/numbers';
import { RecordBrowser } from '../../records/RecordBrowser';
import { API_URL } from '../../routing/base';
import { links } from '../../routing/links';
import type { Route } from '../../routing/route';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Page } from '../../ui/Page';
import { Tabs } from '../../ui/Tabs';
import { Partitions } from '../nodes/Partitions';
import { partitionIncrease, topicDeletion, topicSettings } from './changes';
import { publication, republication } from './publication';
import { Schemas } from './Schemas';
import { TOPIC_SETTINGS } from './settingNotes';
import { SubjectLinks, useSubjects } from './subjects';
import { useTiering } from './tiering';
import { Traffic } from './Traffic';

export function TopicPage({ name, tab }: Route) {
  const query = useQuery(topicQuery(name));
  const actions = query.data && !isInternal(name) && (
    <>
      <ChangeButton change={topicDeletion(name)} />
      <ChangeButton look="primary" change={publication(name)} />
    </>
  );
  return (
    <Page
      title={name}
      parent={{ title: 'Topics', href: links.topics }}
      status={query.data && <Summary topic={query.data} />}
      actions={actions}
    >
      <Loaded query={query}>
        {(topic) => (
          <Tabs
            base={links.topic(name)}
            current={tab}
            tabs={[
              { id: '', title: 'Records', content: <Records topic={name} /> },
              { id: 'traffic', title: 'Traffic', content: <Traffic topic={name} /> },
              { id: 'partitions', title: 'Partitions', content: <Partitions topic={name} /> },
              { id: 'schema', title: 'Schema', content: <Schemas topic={topic} /> },
              {
                id: 'settings',
                title: 'Settings',
                content: (
                  <Settings
                    owner={topicSettings(name)}
                    config={topic.config}
                    notes={TOPIC_SETTINGS}
                    tools={
                      <>
                        <ChangeButton change={settingChange(topicSettings(name))} />
                        <ChangeButton change={partitionIncrease(name)} />
                      </>
                    }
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

function Summary({ topic }: { topic: Topic }) {
  const size = useVisibleCluster().data?.topics.find(({ name }) => name === topic.name);
  const parts = [counted(topic.partitions.length, 'partition'), counted(topic.replication_factor, 'replica')];
  const subjects = useSubjects(topic.name);
  const { isTiered, archivedOnly } = useTiering(topic);
  const place = isTiered || archivedOnly > 0 ? ' on disk' : '';
  if (size?.records != null) parts.push(counted(size.records, 'record'), bytes(size.stored_bytes) + place);
  if (archivedOnly > 0) parts.push(`${counted(archivedOnly, 'record')} only in the archive`);
  else if (isTiered) parts.push('older records move to the archive');
  return (
    <span class="muted">
      {parts.join(' · ')}
      {subjects.length > 0 && ' · schemas in '}
      <SubjectLinks subjects={subjects} />
    </span>
  );
}

function Records({ topic }: { topic: string }) {
  const empty = (
    <Empty title="No records" command={`curl ${API_URL}/publish/${topic} -d '{"order_id":101}'`}>
      Select “Publish record”, or send one from a shell:
    </Empty>
  );
  const again = (record: TopicRecord) =>
    !isInternal(topic) && <ChangeButton label="Publish a copy" change={republication(topic, record)} />;
  return <RecordBrowser topic={topic} empty={empty} actions={again} />;
}
