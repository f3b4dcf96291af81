import { useQuery } from '@tanstack/preact-query';
import { type ClusterNode, clusterQuery } from '../../api/cluster';
import { bytes, count, duration, UNKNOWN } from '../../format/numbers';
import { sentence } from '../../format/text';
import { links } from '../../routing/links';
import type { Route } from '../../routing/route';
import { StateBadge } from '../../ui/Badge';
import { Empty } from '../../ui/Empty';
import { Loaded } from '../../ui/Loaded';
import { Notice } from '../../ui/Notice';
import { Page } from '../../ui/Page';
import { Section } from '../../ui/Section';
import { Stat, Stats } from '../../ui/Stats';
import { FindingsAbout } from '../overview/Findings';
import { nodeRows } from './nodeColumns';
import { Partitions } from './Partitions';

export function NodePage({ name }: Route) {
  const query = useQuery(clusterQuery);
  const node = nodeRows(query.data?.nodes ?? []).find(({ id }) => String(id) === name);
  return (
    <Page
      title={`Node ${name}`}
      parent={{ title: 'Nodes', href: links.nodes }}
      status={
        node && (
          <>
            <StateBadge state={node.state} /> <span class="muted">{node.address}</span>
          </>
        )
      }
    >
      <Loaded query={query}>
        {() =>
          node ? (
            <NodeDetails node={node} />
          ) : (
            <Empty title="No such node">The list of nodes has all that have joined.</Empty>
          )
        }
      </Loaded>
      {(node || query.isPending) && (
        <Section title="Partitions">
          <Partitions node={name} />
        </Section>
      )}
    </Page>
  );
}

function NodeDetails({ node }: { node: ClusterNode }) {
  const [version, commit] = (node.version ?? UNKNOWN).split('+');
  return (
    <>
      <FindingsAbout kind="node" name={String(node.id)} />
      {Object.entries(node.failed_checks).map(([check, detail]) => (
        <Notice key={check} tone="warning">
          The health check <code>{check}</code> fails. {sentence(detail)}
        </Notice>
      ))}
      <Stats>
        <Stat label="Version" value={version} note={commit && `commit ${commit}`} />
        {node.zone && <Stat label="Zone" value={node.zone} />}
        <Stat label="Uptime" value={duration(node.uptime_ms)} />
        <Stat
          label="Free disk space"
          value={bytes(node.disk_free_bytes)}
          note={`of ${bytes(node.disk_bytes)}`}
        />
        <Stat label="Leaders" value={count(node.leaders)} />
        <Stat label="Replicas" value={count(node.replicas)} note="with those of coordinators" />
      </Stats>
    </>
  );
}
