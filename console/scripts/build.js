// Builds the four files that the nodes serve: build.js [DIRECTORY]
// The result depends only on the sources and on package-lock.json.

import { build } from 'esbuild';
import { appendFile, copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { licenceNotices } from './licences.js';

const directory = process.argv[2] ?? 'dist';

const { metafile } = await build({
  entryPoints: [
    { in: 'src/main.tsx', out: 'console' },
    { in: 'src/styles/index.css', out: 'console' },
  ],
  outdir: directory,
  bundle: true,
  minify: true,
  format: 'esm',
  target: ['chrome123', 'firefox125', 'safari17.5'],
  legalComments: 'none', // The complete licences are appended below.
  metafile: true,
});

await appendFile(join(directory, 'console.js'), await licenceNotices(Object.keys(metafile.inputs)));
for (const file of ['index.html', 'icon.svg']) await copyFile(join('src', file), join(directory, file));
