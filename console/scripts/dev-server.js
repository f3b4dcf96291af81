import { readFile } from 'node:fs/promises';
import { createServer, request as forward } from 'node:http';
import { pipeline } from 'node:stream';

const DIST = new URL('../dist/', import.meta.url);
const ASSET_TYPES = new Map([
  ['/console/console.js', 'text/javascript'],
  ['/console/console.css', 'text/css'],
  ['/console/icon.svg', 'image/svg+xml'],
]);

/** Serves the files in dist/ like a node does, and forwards all other requests to the node at `nodeUrl`. */
export async function startDevServer(nodeUrl, port) {
  const page = await fetch(new URL('/console', nodeUrl));
  const policy = page.headers.get('content-security-policy') ?? "default-src 'self'";
  const server = createServer(async (request, response) => {
    const path = request.url.split('?')[0];
    if (!/^\/console(\/|$)/.test(path) || path === '/console/settings.json')
      return proxy(nodeUrl, request, response);
    const type = ASSET_TYPES.get(path);
    const file = await readFile(new URL(type ? path.slice('/console/'.length) : 'index.html', DIST), 'utf8');
    const up = '../'.repeat(path.split('/').length - 2);
    const body = type ? file : file.replaceAll('"/console/', `"${up}console/`);
    response
      .writeHead(200, { 'Content-Type': type ?? 'text/html', 'Content-Security-Policy': policy })
      .end(body);
  });
  await new Promise((resolve, reject) => server.once('error', reject).listen(port, '127.0.0.1', resolve));
  return server;
}

export function proxy(nodeUrl, request, response) {
  const { url: path, method, headers } = request;
  const upstream = forward(nodeUrl, { path, method, headers }, (answer) => {
    response.writeHead(answer.statusCode, answer.headers).flushHeaders();
    pipeline(answer, response, () => {});
  });
  // The browser must see a failed node as a failed connection.
  upstream.on('error', () => response.destroy());
  response.on('close', () => upstream.destroy());
  request.pipe(upstream);
}
