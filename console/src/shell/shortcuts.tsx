import { useLayoutEffect } from 'preact/hooks';
import { navigate } from '../routing/location';
import { useStore } from '../store';
import { Dialog } from '../ui/Dialog';
import { Facts } from '../ui/Facts';
import { shortcuts } from './preferences';
import { SECTIONS } from './sections';

export function useShortcuts(open: (overlay: 'palette' | 'help') => void): void {
  useLayoutEffect(() => {
    let isAfterG = false;

    function actionOf({ key, ctrlKey, metaKey, altKey, target }: KeyboardEvent) {
      if (document.querySelector('dialog[open]')) return undefined;
      if (key === 'k' && (ctrlKey || metaKey)) return () => open('palette');
      const isTyping = (target as Element).matches('input, select, textarea');
      if (isTyping || ctrlKey || metaKey || altKey || shortcuts.get() === 'off') return undefined;

      const section = isAfterG && SECTIONS.find((section) => section.key === key);
      isAfterG = key === 'g' && !isAfterG;
      if (section) return () => navigate(section.href);
      if (key === '?') return () => open('help');
      if (key === '/') return () => document.querySelector<HTMLElement>('main input')?.focus();
      if (key === 'j' || key === 'k') return () => focusRow(key === 'j' ? 1 : -1);
    }

    function onKeyDown(event: KeyboardEvent): void {
      const action = actionOf(event);
      if (action) event.preventDefault();
      action?.();
    }

    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  }, []);
}

function focusRow(direction: 1 | -1): void {
  const rows = [...document.querySelectorAll('main tbody tr:has(a)')];
  const present = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(present + direction, 0)]?.querySelector('a')?.focus();
}

export function ShortcutHelp({ onClose }: { onClose: () => void }) {
  const isOn = useStore(shortcuts) === 'on';
  return (
    <Dialog title="Keyboard shortcuts" onClose={onClose}>
      <label class="check">
        <input type="checkbox" checked={isOn} onChange={() => shortcuts.set(isOn ? 'off' : 'on')} /> Use
        shortcuts without Ctrl
      </label>
      <Facts
        facts={{
          'Go to anything': <kbd>Ctrl K</kbd>,
          'Filter or search': <kbd>/</kbd>,
          'Next and previous row': (
            <>
              <kbd>J</kbd> <kbd>K</kbd>
            </>
          ),
          'This list': <kbd>?</kbd>,
          ...Object.fromEntries(
            SECTIONS.map(({ title, key }) => [
              title,
              <>
                <kbd>G</kbd> <kbd>{key.toUpperCase()}</kbd>
              </>,
            ]),
          ),
        }}
      />
    </Dialog>
  );
}
