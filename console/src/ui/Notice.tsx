import { CircleAlert, CircleCheck, Info, TriangleAlert } from 'lucide-preact';
import type { ComponentChildren } from 'preact';

export type Tone = 'good' | 'neutral' | 'warning' | 'critical';

export const TONE_ICONS = { good: CircleCheck, neutral: Info, warning: TriangleAlert, critical: CircleAlert };

export function Notice({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  const Icon = TONE_ICONS[tone];
  return (
    <div class={`notice ${tone}`} role={tone === 'critical' ? 'alert' : 'status'}>
      <Icon />
      <div>{children}</div>
    </div>
  );
}
