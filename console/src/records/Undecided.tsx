import { counted } from '../format/numbers';
import { sentence } from '../format/text';
import { withParameters } from '../routing/location';
import { Notice } from '../ui/Notice';
import type { Search } from './useSearch';

const EXAMPLES_SHOWN = 3;

/** The records that a search has left out although they may match. */
export function Undecided({ search: { undecided } }: { search: Search }) {
  if (undecided.count === 0) return null;
  return (
    <Notice tone="warning">
      {counted(undecided.count, 'record')} could not be checked, and may match too.
      {undecided.records.slice(0, EXAMPLES_SHOWN).map(({ partition, offset, reason }) => (
        <div>
          <a href={withParameters({ record: `${partition}-${offset}` })}>
            {partition}/{offset}
          </a>
          : {sentence(reason)}
        </div>
      ))}
    </Notice>
  );
}
