import type { Decoded } from '../api/records';
import { sentence } from '../format/text';
import { Badge } from '../ui/Badge';
import { hintsOf, type Part } from './hints';
import { type Payload, preview, textOf } from './payload';

interface Props {
  payload: Payload | null;
  decoded?: Decoded | null;
  part: Part;
  /** Of binary data. */
  bytesMax?: number;
}

/** The beginning of a key, a value or the value of a header. */
export function Preview({ payload, decoded, part, bytesMax }: Props) {
  if (decoded?.json != null)
    return (
      <>
        <Badge tone="neutral">schema {decoded.schema_id}</Badge>{' '}
        <code>
          <bdi>{preview({ text: decoded.json })}</bdi>
        </code>
      </>
    );
  if (!payload) return <span class="muted">{part === 'value' ? 'tombstone' : 'none'}</span>;
  const text = textOf(payload);
  if (text === '') return <span class="muted">empty</span>;
  return (
    <>
      {decoded?.error && (
        <span title={sentence(decoded.error)}>
          <Badge tone="warning">not decoded</Badge>{' '}
        </span>
      )}
      {text === null && <BinaryBadge payload={payload} part={part} />}{' '}
      <code>
        <bdi>{preview(payload, bytesMax)}</bdi>
      </code>
    </>
  );
}

function BinaryBadge({ payload, part }: { payload: Payload; part: Part }) {
  const hints = hintsOf(payload, part);
  if (hints.length === 0) return <Badge tone="neutral">bytes</Badge>;
  return (
    <span title={hints.map((hint) => hint.explanation).join(' ')}>
      <Badge tone="neutral">{hints.map((hint) => hint.label).join(' or ')}</Badge>
    </span>
  );
}
