import { diffLines } from 'diff';
import { visible } from '../format/text';

/** Two texts compared by line. Signs mark the changes as well as colours do. */
export function Difference({ before, after }: { before: string; after: string }) {
  const parts = diffLines(before && `${before}\n`, `${after}\n`);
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
