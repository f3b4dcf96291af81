import type { ComponentChildren } from 'preact';
import type { Tone } from './Notice';

interface StatProps {
  label: string;
  value: ComponentChildren;
  note?: ComponentChildren;
  tone?: Tone | false;
}

/** The main figures of a page. */
export function Stats({ children }: { children: ComponentChildren }) {
  return <dl class="stats">{children}</dl>;
}

export function Stat({ label, value, note, tone }: StatProps) {
  return (
    <div>
      <dt>{label}</dt>
      <dd class={`stat-value ${tone || ''}`}>{value}</dd>
      {note && <dd class="stat-note">{note}</dd>}
    </div>
  );
}
