import { diffLines } from 'diff';
import { useMemo } from 'preact/hooks';
import { visible } from '../format/text';

/** The comparison of long texts with little in common would freeze the page. */
const COMPARISON_MS_MAX = 1_000;

/** Two texts compared by line. Signs mark the changes as well as colours do. */
export function Difference({ before, after }: { before: string; after: string }) {
  const parts = useMemo(
    () =>
      diffLines(before && `${before}\n`, `${after}\n`, { timeout: COMPARISON_MS_MAX }) ?? [
        { removed: true, added: false, value: `${before}\n` },
        { removed: false, added: true, value: `${after}\n` },
      ],
    [before, after],
  );
  return (
    <pre class="payload wrapped difference" role="group" aria-label="Differences" tabIndex={0}>
      {parts.map(({ added, removed, value }) => {
        const Part = added ? 'ins' : removed ? 'del' : 'span';
        const sign = added ? '+' : removed ? '-' : ' ';
        return <Part>{visible(value).replace(/^(?=.)/gm, `${sign} `)}</Part>;
      })}
    </pre>
  );
}
