import { useEffect, useRef } from 'preact/hooks';
import { visible } from '../format/text';
import { Store, useStore } from '../store';

const SHOWN_MS = 8_000;

const message = new Store<{ text: string } | null>(null);

/** Reports a success, also to screen readers. */
export function announce(text: string): void {
  message.set({ text });
}

export function Toast() {
  const current = useStore(message);
  const toast = useRef<HTMLDivElement>(null);
  useEffect(() => {
    // Only a popover is visible above a modal dialog.
    toast.current?.showPopover();
    const timer = setTimeout(() => message.set(null), SHOWN_MS);
    return () => clearTimeout(timer);
  }, [current]);
  return (
    <div role="status">
      {current && (
        <div key={current} ref={toast} class="toast" popover="manual">
          {visible(current.text)}
        </div>
      )}
    </div>
  );
}
