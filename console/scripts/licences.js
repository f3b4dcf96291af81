import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';

const PACKAGE_DIRECTORY = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/;

/** Returns a comment with the licence of each package that one of the bundled files belongs to. */
export async function licenceNotices(bundledFiles) {
  const packages = new Set(bundledFiles.flatMap((file) => file.match(PACKAGE_DIRECTORY) ?? []));
  const notices = await Promise.all([...packages].sort().map(notice));
  return `/*! Licences of the libraries in console.js and console.css\n\n${notices.join('\n\n')}\n*/\n`;
}

async function notice(directory) {
  const { name, version } = JSON.parse(await readFile(join(directory, 'package.json'), 'utf8'));
  const file = (await readdir(directory)).sort().find((entry) => /^licen[cs]e/i.test(entry));
  if (!file) throw new Error(`${name} has no licence file`);
  const text = await readFile(join(directory, file), 'utf8');
  return `== ${name} ${version} ==\n\n${text.replaceAll('\r', '').replaceAll('*/', '* /').trim()}`;
}
