import { visible } from '../format/text';
import { CopyButton } from './CopyButton';

/** Text to paste into a shell or into psql. The copy is the same as what is shown. */
export function Command({ text }: { text: string }) {
  const shown = visible(text);
  return (
    <div class="command">
      <code>{shown}</code>
      <CopyButton text={() => shown} />
    </div>
  );
}
