import { X } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { visible } from '../format/text';

interface Props {
  title: string;
  shape?: 'box' | 'drawer' | 'palette';
  onClose: () => void;
  children: ComponentChildren;
}

/** A modal dialog that is open while it is rendered. The browser keeps the focus inside, and restores it. */
export function Dialog({ title, shape = 'box', onClose, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();

  useLayoutEffect(() => {
    const element = dialog.current!;
    element.showModal();
    element.querySelector<HTMLElement>('input, select, textarea')?.focus();
    return () => element.close();
  }, []);

  // A click beside a box does not close it, because its form would be lost.
  const onClick = (event: Event) => shape !== 'box' && event.target === dialog.current && onClose();
  return (
    <dialog ref={dialog} class={shape} aria-labelledby={titleId} onCancel={onClose} onClick={onClick}>
      <div class="dialog-head">
        <h2 id={titleId}>{visible(title)}</h2>
        <button type="button" class="icon-button" aria-label="Close" onClick={onClose}>
          <X />
        </button>
      </div>
      <div class="dialog-body">{children}</div>
    </dialog>
  );
}
