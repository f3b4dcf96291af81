interface Props<Value extends string> {
  label: string;
  /** Each value with its title. */
  options: [Value, string][];
  value: Value;
  onChange: (value: Value) => void;
}

/** A row of buttons of which one is selected. */
export function Choice<Value extends string>({ label, options, value, onChange }: Props<Value>) {
  return (
    <div class="choice" role="group" aria-label={label}>
      {options.map(([option, title]) => (
        <button key={option} type="button" aria-pressed={option === value} onClick={() => onChange(option)}>
          {title}
        </button>
      ))}
    </div>
  );
}
