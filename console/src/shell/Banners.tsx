import { useQuery } from '@tanstack/preact-query';
import { useEffect } from 'preact/hooks';
import { clockOffsetMs } from '../api/clock';
import { clusterQuery } from '../api/cluster';
import { queryClient } from '../api/queries';
import { nodeAnswers, send } from '../api/send';
import { readSettings } from '../api/settings';
import { duration } from '../format/numbers';
import { useStore } from '../store';
import { Notice } from '../ui/Notice';

const PROBE_INTERVAL_MS = 2_000;
const CLOCK_WARNING_MS = 60_000;

/** Conditions that affect every page. */
export function Banners() {
  const offsetMs = useStore(clockOffsetMs);
  return (
    <>
      {!useStore(nodeAnswers) && <NodeLost />}
      {Math.abs(offsetMs) > CLOCK_WARNING_MS && (
        <Notice tone="warning">
          The clock of this computer is {duration(Math.abs(offsetMs))} {offsetMs < 0 ? 'ahead of' : 'behind'}{' '}
          that of the node. The console uses the clock of the node.
        </Notice>
      )}
    </>
  );
}

function NodeLost() {
  const cluster = useQuery({ ...clusterQuery, enabled: false }).data;
  const others = cluster?.nodes.filter((node) => node.up && node.id !== cluster.answered_by) ?? [];

  useEffect(() => {
    // `send` notes the outcome, which removes this banner.
    const timer = setInterval(() => document.hidden || send(readSettings).catch(() => {}), PROBE_INTERVAL_MS);
    return () => {
      clearInterval(timer);
      void queryClient.invalidateQueries();
    };
  }, []);

  return (
    <Notice tone="critical">
      <strong>The node at {location.host} does not answer.</strong> This page shows old data, and continues
      when the node is back.
      {others.length > 0 &&
        ` Every node has the console: ${others.map((node) => `node ${node.id} at ${node.address}`).join(', ')}.`}
    </Notice>
  );
}
