import type { Tone } from './Notice';

/** A bar for a share from 0 to 1. The label has the same information as text. */
export function Meter({ share, label, tone = 'neutral' }: { share: number; label: string; tone?: Tone }) {
  return (
    <span class={`meter ${tone}`}>
      <span class="meter-track" aria-hidden="true">
        <span style={{ width: `${Math.min(share, 1) * 100}%` }} />
      </span>
      {label}
    </span>
  );
}
