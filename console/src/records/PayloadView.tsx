import { Download } from 'lucide-preact';
import { useMemo, useState } from 'preact/hooks';
import { indentJson, isJson, unescapeJson } from '../format/json';
import { bytes } from '../format/numbers';
import { visible } from '../format/text';
import { Choice } from '../ui/Choice';
import { CopyButton } from '../ui/CopyButton';
import { download } from './export';
import { hintsOf } from './hints';
import { base64Of, bytesOf, hexDump, type Payload, textOf } from './payload';

/** Laying out megabytes of text would freeze the page. The download has everything. */
const SHOWN_BYTES_MAX = 64 << 10;

type View = 'JSON' | 'Text' | 'Bytes';

interface Props {
  payload: Payload;
  /** The payload as JSON, if it names a schema. */
  decoded?: string | null;
  /** Without an extension. */
  fileName: string;
}

export function PayloadView({ payload: stored, decoded, fileName }: Props) {
  const [chosen, setView] = useState<View>();
  const showsDecoded = decoded != null && chosen !== 'Bytes';
  const payload = useMemo(() => (showsDecoded ? { text: decoded } : stored), [stored, decoded, showsDecoded]);
  const content = useMemo(() => bytesOf(payload), [payload]);
  const shown = content.subarray(0, SHOWN_BYTES_MAX);
  const isCut = shown.length < content.length;
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(shown);
  const isBinary = textOf(payload) === null;
  const hints = isBinary && decoded == null ? hintsOf(payload, 'value') : [];

  const views = viewsOf(decoded != null, isBinary, !isCut && isJson(text));
  const view = chosen ?? views[0];
  return (
    <>
      <div class="row spread">
        <Choice label="Format" options={views.map((view) => [view, view])} value={view} onChange={setView} />
        <div class="row">
          <span class="muted">
            {isCut && `First ${bytes(shown.length)} of `}
            {bytes(content.length)}
          </span>
          <CopyButton
            label={isBinary ? 'Copy as base64' : 'Copy'}
            text={() => textOf(payload) ?? base64Of(payload)}
          />
          <button
            type="button"
            class="button"
            onClick={() => download(`${fileName}.${showsDecoded ? 'json' : 'bin'}`, content)}
          >
            <Download /> Download
          </button>
        </div>
      </div>
      {hints.length > 0 && <p class="muted">{hints.map((hint) => hint.explanation).join(' ')}</p>}
      <pre
        class={view === 'Bytes' ? 'payload' : 'payload wrapped'}
        role="group"
        aria-label="Value"
        tabIndex={0}
      >
        {view === 'Bytes' ? hexDump(shown) : view === 'JSON' && !isCut ? <Json text={text} /> : visible(text)}
      </pre>
    </>
  );
}

function viewsOf(isDecoded: boolean, isBinary: boolean, isWholeJson: boolean): [View, ...View[]] {
  if (isDecoded) return ['JSON', 'Bytes'];
  if (isBinary) return ['Bytes', 'Text'];
  return isWholeJson ? ['JSON', 'Text', 'Bytes'] : ['Text', 'Bytes'];
}

export function Json({ text }: { text: string }) {
  return (
    <>
      {indentJson(unescapeJson(text)).map(({ kind, text }) =>
        kind === 'layout' ? text : <span class={`json-${kind}`}>{visible(text)}</span>,
      )}
    </>
  );
}
