import { useQuery } from '@tanstack/preact-query';
import { useEffect } from 'preact/hooks';
import { callerQuery } from '../api/access';
import { archiveQuery } from '../api/archive';
import { clockOffsetMs } from '../api/clock';
import { clusterQuery } from '../api/cluster';
import { copyRead, outage } from '../api/majority';
import { queryClient } from '../api/queries';
import { nodeAnswers, send } from '../api/send';
import { readSettings } from '../api/settings';
import { count, duration } from '../format/numbers';
import { sentence } from '../format/text';
import { address } from '../routing/location';
import { useStore } from '../store';
import { Notice } from '../ui/Notice';

const PROBE_INTERVAL_MS = 2_000;
const CLOCK_WARNING_MS = 60_000;

/** Conditions that affect every page. */
export function Banners() {
  const offsetMs = useStore(clockOffsetMs);
  return (
    <>
      {useStore(nodeAnswers) ? <MissingMajority /> : <NodeLost />}
      <Role />
      {Math.abs(offsetMs) > CLOCK_WARNING_MS && (
        <Notice tone="warning">
          The clock of this computer is {duration(Math.abs(offsetMs))} {offsetMs < 0 ? 'ahead of' : 'behind'}{' '}
          that of the node. The console uses the clock of the node.
        </Notice>
      )}
    </>
  );
}

/** What each role other than that of the primary means for clients. */
const ROLES: Record<string, string> = {
  standby: 'is a standby. It has no topics until it is promoted.',
  'handing-over': 'hands over to its standby.',
  'handed-over': 'has handed over, and accepts no writes.',
  opening: 'accepts writes as soon as it has written a recovery point.',
  retired: 'is retired. It can only be read, and another cluster is the primary.',
};

function Role() {
  const isAllowed = useQuery(callerQuery).data?.allowed === true;
  const role = useQuery({ ...archiveQuery, enabled: isAllowed }).data?.role;
  const meaning = role && ROLES[role];
  return meaning ? <Notice tone="warning">This cluster {meaning}</Notice> : null;
}

function MissingMajority() {
  const reason = useStore(outage);
  const copy = useStore(copyRead);
  const { pathname } = useStore(address);
  if (reason) return <Outage reason={reason} />;
  return (
    <>
      <PartialOutage />
      {copy?.page === pathname && (
        <Notice tone="warning">
          <strong>This page may be behind.</strong> A part of it is read from a remaining replica.{' '}
          {sentence(copy.reason)}
        </Notice>
      )}
    </>
  );
}

/** Nodes or partitions are down, but this node has a majority. */
function PartialOutage() {
  const isAllowed = useQuery(callerQuery).data?.allowed === true;
  const cluster = useQuery({ ...clusterQuery, enabled: isAllowed }).data;
  if (!cluster) return null;
  const down = cluster.nodes.filter((node) => !node.up).map((node) => node.id);
  const { leaderless, total } = cluster.partitions;
  // With all nodes up, a partition without a leader is in an election, or has a finding of its own.
  if (down.length === 0) return null;
  return (
    <Notice tone={leaderless > 0 ? 'critical' : 'warning'}>
      <strong>{down.length === 1 ? `Node ${down[0]} is down.` : `Nodes ${down.join(', ')} are down.`}</strong>{' '}
      {leaderless > 0
        ? `${count(leaderless)} of ${count(total)} partitions have no leader and take no writes. The others work.`
        : 'Reads and writes work, but another failure can stop them.'}
    </Notice>
  );
}

function Outage({ reason }: { reason: string }) {
  useProbe();
  return (
    <Notice tone="critical">
      <strong>Outage: this node has lost the majority of the cluster.</strong> {sentence(reason)} Changes and
      writes that need these nodes fail. So do commits and joining a group. You can still read topics,
      records, offsets and settings from the copy of this node, which may be behind.
    </Notice>
  );
}

/** Asks the node regularly while a banner is shown, and reloads all data afterwards. */
function useProbe() {
  useEffect(() => {
    // `send` notes the outcome, which removes the banner.
    const timer = setInterval(() => document.hidden || send(readSettings).catch(() => {}), PROBE_INTERVAL_MS);
    return () => {
      clearInterval(timer);
      void queryClient.invalidateQueries();
    };
  }, []);
}

function NodeLost() {
  const cluster = useQuery({ ...clusterQuery, enabled: false }).data;
  const others = cluster?.nodes.filter((node) => node.up && node.id !== cluster.answered_by) ?? [];
  useProbe();

  return (
    <Notice tone="critical">
      <strong>The node at {location.host} does not answer.</strong> This page shows old data, and continues
      when the node is back.
      {others.length > 0 &&
        ` Every node has the console on its HTTP port: ${others.map((node) => `node ${node.id} at ${node.address.replace(/:\d+$/, '')}`).join(', ')}.`}
    </Notice>
  );
}
