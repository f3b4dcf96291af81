import { Check, Copy } from 'lucide-preact';
import { useState } from 'preact/hooks';

/** Without a label, the button has only an icon. */
export function CopyButton({ text, label }: { text: () => string; label?: string }) {
  const [isCopied, setCopied] = useState(false);
  return (
    <button
      type="button"
      class={label ? 'button' : 'icon-button'}
      aria-label={label ?? 'Copy'}
      onClick={() => copy(text()).then(() => setCopied(true))}
      onBlur={() => setCopied(false)}
    >
      {isCopied ? <Check /> : <Copy />}
      {label}
      <span class="visually-hidden" role="status">
        {isCopied && 'Copied'}
      </span>
    </button>
  );
}

async function copy(text: string): Promise<void> {
  if (isSecureContext) return navigator.clipboard.writeText(text);
  // Browsers have no clipboard API for a remote node without TLS.
  const fill = (event: ClipboardEvent) => {
    event.clipboardData?.setData('text/plain', text);
    event.preventDefault();
  };
  addEventListener('copy', fill, { once: true });
  document.execCommand('copy');
  removeEventListener('copy', fill);
}
