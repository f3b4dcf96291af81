// Copies the meanings of the properties of connectors from their reference page.

import { readFile, writeFile } from 'node:fs/promises';

const page = await readFile('../docs/connector-properties.md', 'utf8');
const notes = [...page.matchAll(/^\| `([^`]+)` \| [^|]+ \| (.+) \|$/gm)].map(([, key, text]) => [
  key,
  { meaning: text.replace(/\[([^\]]+)\]\([^)]+\)/g, '$1').replaceAll('`', '') },
]);
await writeFile(
  'src/pages/connectors/settingNotes.json',
  `${JSON.stringify(Object.fromEntries(notes), null, 2)}\n`,
);
