import { Download } from 'lucide-preact';
import type { Call } from '../api/call';
import type { TopicRecord } from '../api/records';
import { curl } from '../format/curl';
import { counted } from '../format/numbers';
import { CopyButton } from '../ui/CopyButton';
import { announce } from '../ui/Toast';
import { asCsv, asJsonLines, download } from './export';

interface Props {
  topic: string;
  records: TopicRecord[];
  /** The request that returns the records. */
  call: Call;
}

export function ExportButtons({ topic, records, call }: Props) {
  function save(extension: string, content: string): void {
    download(`${topic}.${extension}`, content);
    const cut = records.filter((record) => record.truncated).length;
    announce(
      `Exported ${counted(records.length, 'record')}${cut > 0 ? `, ${cut} of them cut at 16 KiB` : ''}.`,
    );
  }
  const isEmpty = records.length === 0;
  return (
    <div class="row">
      <CopyButton label="Copy as curl" text={() => curl(call)} />
      <button
        type="button"
        class="button"
        disabled={isEmpty}
        onClick={() => save('jsonl', asJsonLines(records))}
      >
        <Download /> JSON
      </button>
      <button type="button" class="button" disabled={isEmpty} onClick={() => save('csv', asCsv(records))}>
        <Download /> CSV
      </button>
    </div>
  );
}
