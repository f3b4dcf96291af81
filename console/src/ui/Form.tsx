import type { ComponentChildren } from 'preact';
import { zone } from '../shell/preferences';

/** The values of a submitted form. A missing field counts as empty. */
export class FormValues {
  constructor(private readonly data = new FormData()) {}

  /** The text as it was typed. */
  exact(name: string): string {
    return String(this.data.get(name) ?? '');
  }

  text(name: string): string {
    return this.exact(name).trim();
  }

  number(name: string): number | undefined {
    return this.text(name) ? Number(this.text(name)) : undefined;
  }

  isChecked(name: string): boolean {
    return this.data.has(name);
  }

  /** The value of a `TimeField`, as RFC 3339. */
  time(name: string): string | undefined {
    const suffix = zone.get() === 'utc' ? 'Z' : '';
    return this.text(name) ? new Date(this.text(name) + suffix).toISOString() : undefined;
  }

  /** Lines of the form `name=value`. */
  pairs(name: string): [string, string][] {
    const lines = this.text(name)
      .split('\n')
      .filter((line) => line.trim());
    return lines.map((line) => {
      const separator = line.indexOf('=');
      if (separator < 1) throw new Error(`the line "${line}" must have the form name=value`);
      return [line.slice(0, separator).trim(), line.slice(separator + 1).trim()];
    });
  }
}

interface Props {
  class?: string;
  hidden?: boolean;
  onSubmit: (values: FormValues) => void;
  children: ComponentChildren;
}

export function Form({ onSubmit, ...form }: Props) {
  return (
    <form
      {...form}
      onSubmit={(event) => {
        event.preventDefault();
        onSubmit(new FormValues(new FormData(event.currentTarget)));
      }}
    />
  );
}
