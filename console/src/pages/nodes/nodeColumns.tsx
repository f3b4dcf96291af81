import type { ClusterNode } from '../../api/cluster';
import { bytes, count, duration, UNKNOWN } from '../../format/numbers';
import { links } from '../../routing/links';
import { type Column, numberColumn, secondary, stateColumn } from '../../table/column';
import { Meter } from '../../ui/Meter';

const DISK_WARNING_SHARE = 0.8;

/** These checks fail on every node while another one is down. */
const CHECKS_OF_OTHERS = ['peers', 'replication'];

export type NodeRow = ClusterNode & { state: string };

export function nodeRows(nodes: ClusterNode[]): NodeRow[] {
  const excused = nodes.every((node) => node.up) ? [] : CHECKS_OF_OTHERS;
  return nodes.map((node) => ({ ...node, state: nodeState(node, excused) }));
}

function nodeState(node: ClusterNode, excused: string[]): string {
  if (!node.up) return 'down';
  if (Object.keys(node.failed_checks).some((check) => !excused.includes(check))) return 'degraded';
  return node.duty === 'active' ? 'up' : node.duty;
}

export const NODE_SUMMARY_COLUMNS: Column<NodeRow>[] = [
  {
    title: 'Node',
    value: (node) => node.id,
    cell: (node) => <a href={links.node(node.id)}>Node {node.id}</a>,
  },
  stateColumn((node) => node.state),
  secondary({ title: 'Address', value: (node) => node.address }),
  { title: 'Disk', value: diskShare, cell: (node) => <DiskMeter node={node} /> },
  secondary(numberColumn('Leaders', (node) => node.leaders, count)),
  secondary(numberColumn('Replicas', (node) => node.replicas, count)),
];

export const NODE_COLUMNS: Column<NodeRow>[] = [
  ...NODE_SUMMARY_COLUMNS,
  secondary(numberColumn('Uptime', (node) => node.uptime_ms, duration)),
  secondary({ title: 'Zone', value: (node) => node.zone }),
  secondary({ title: 'Version', value: (node) => node.version }),
];

function DiskMeter({ node }: { node: ClusterNode }) {
  const share = diskShare(node);
  if (share === null) return <>{UNKNOWN}</>;
  return (
    <Meter
      share={share}
      tone={share > DISK_WARNING_SHARE ? 'warning' : 'neutral'}
      label={`${bytes(node.disk_free_bytes)} free`}
    />
  );
}

function diskShare({ disk_bytes: size, disk_free_bytes: free }: ClusterNode): number | null {
  return size && free != null ? 1 - free / size : null;
}
