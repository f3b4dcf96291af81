import { useStore } from '../store';
import { outage } from './majority';
import { nodeAnswers } from './send';

/** False without a majority or a node. A good state is then only what was true before the outage. */
export function useIsCurrent(): boolean {
  const isNodeUp = useStore(nodeAnswers);
  return useStore(outage) === null && isNodeUp;
}
