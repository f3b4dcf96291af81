import type { ComponentChildren } from 'preact';
import { Command } from './Command';

interface Props {
  title: string;
  /** What to do next. */
  children?: ComponentChildren;
  command?: string;
}

export function Empty({ title, children, command }: Props) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children && <p>{children}</p>}
      {command && <Command text={command} />}
    </div>
  );
}
