import { useQuery } from '@tanstack/preact-query';
import { callerQuery, rightQuery } from '../api/access';
import { visible } from '../format/text';
import { announce } from '../ui/Toast';
import { type Change, openChange } from './change';

interface Props {
  change: Change;
  look?: 'primary' | 'small';
  label?: string;
}

/** Begins a change. Without the right to it, the button stays focusable and says which right is missing. */
export function ChangeButton({ change, look, label = change.verb }: Props) {
  const { right } = change;
  const verdict = useQuery(right ? rightQuery(right) : callerQuery).data;
  const isRefused = right !== undefined && verdict?.allowed === false;
  const reason = visible(`You need the right "${right?.action} ${right?.resource}".`);
  return (
    <button
      type="button"
      class={`button ${look ?? ''}`}
      aria-disabled={isRefused}
      title={isRefused ? reason : visible(change.title)}
      onClick={() => (isRefused ? announce(reason) : openChange.set(change))}
    >
      {label}
    </button>
  );
}
