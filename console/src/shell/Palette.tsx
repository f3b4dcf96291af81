import { useEffect, useState } from 'preact/hooks';
import { oneLine } from '../format/text';
import { Dialog } from '../ui/Dialog';
import { type PaletteCommand, useCommands } from './commands';

const optionId = (index: number) => `palette-option-${index}`;

export function Palette({ onClose }: { onClose: () => void }) {
  const [input, setInput] = useState('');
  const [position, setPosition] = useState(0);
  const { commands, isLoading } = useCommands(input);
  const active = Math.min(position, commands.length - 1);

  useEffect(() => {
    document.getElementById(optionId(active))?.scrollIntoView({ block: 'nearest' });
  }, [active]);

  function run(command: PaletteCommand | undefined): void {
    if (!command) return;
    onClose();
    command.run();
  }

  function onKeyDown(event: KeyboardEvent): void {
    const step = { ArrowDown: 1, ArrowUp: commands.length - 1 }[event.key];
    if (step === undefined && event.key !== 'Enter') return;
    event.preventDefault();
    if (step === undefined) run(commands[active]);
    else setPosition((active + step) % commands.length || 0);
  }

  return (
    <Dialog title="Go to" shape="palette" onClose={onClose}>
      <input
        role="combobox"
        type="text"
        aria-label="Page, name or message id"
        aria-expanded="true"
        aria-controls="palette-options"
        aria-activedescendant={active < 0 ? undefined : optionId(active)}
        placeholder="Page, topic, group, subscription, queue or message id"
        value={input}
        onInput={(event) => {
          setInput(event.currentTarget.value);
          setPosition(0);
        }}
        onKeyDown={onKeyDown}
      />
      <ul id="palette-options" role="listbox" aria-label="Results" aria-busy={isLoading}>
        {commands.map((command, index) => (
          <li
            id={optionId(index)}
            role="option"
            aria-selected={index === active}
            onClick={() => run(command)}
          >
            <span class="clipped">{oneLine(command.title)}</span> <span class="muted">{command.kind}</span>
          </li>
        ))}
      </ul>
    </Dialog>
  );
}
