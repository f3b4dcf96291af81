import type { ComponentChildren } from 'preact';
import { useId } from 'preact/hooks';

interface Props {
  label: string;
  name: string;
  hint?: ComponentChildren;
  initial?: string;
  placeholder?: string;
  required?: boolean;
}

type InputProps = Props & { type?: 'text' | 'number' | 'password' | 'datetime-local'; min?: number };
type SelectProps = Props & { options: [value: string, title: string][]; onChange?: (value: string) => void };
type CheckProps = Pick<Props, 'label' | 'name'> & {
  initial?: boolean;
  onChange?: (isChecked: boolean) => void;
};

export function Field({ label, hint, initial, type = 'text', ...input }: InputProps) {
  return (
    <Labelled label={label} hint={hint}>
      {(ids) => (
        <input
          {...ids}
          {...input}
          type={type as 'text'}
          step={1}
          defaultValue={initial}
          autocomplete="off"
          spellcheck={false}
        />
      )}
    </Labelled>
  );
}

export function TextField({
  label,
  hint,
  initial,
  ...textarea
}: Props & { rows: number; disabled?: boolean }) {
  return (
    <Labelled label={label} hint={hint}>
      {(ids) => <textarea {...ids} {...textarea} defaultValue={initial} spellcheck={false} />}
    </Labelled>
  );
}

export function SelectField({ label, hint, name, initial, options, onChange }: SelectProps) {
  return (
    <Labelled label={label} hint={hint}>
      {(ids) => (
        <select {...ids} name={name} onChange={(event) => onChange?.(event.currentTarget.value)}>
          {options.map(([value, title]) => (
            <option key={value} value={value} selected={value === initial}>
              {title}
            </option>
          ))}
        </select>
      )}
    </Labelled>
  );
}

export function CheckField({ label, name, initial, onChange }: CheckProps) {
  return (
    <label class="check">
      <input
        type="checkbox"
        name={name}
        defaultChecked={initial}
        onChange={(event) => onChange?.(event.currentTarget.checked)}
      />{' '}
      {label}
    </label>
  );
}

interface LabelledProps extends Pick<Props, 'label' | 'hint'> {
  children: (ids: { id: string; 'aria-describedby'?: string }) => ComponentChildren;
}

function Labelled({ label, hint, children }: LabelledProps) {
  const id = useId();
  const hintId = hint ? `${id}-hint` : undefined;
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {children({ id, 'aria-describedby': hintId })}
      {hint && <small id={hintId}>{hint}</small>}
    </div>
  );
}
