import type { Call } from '../api/call';
import { API_URL } from '../routing/base';
import { token } from '../session/token';

const quoted = (text: string) => `'${text.replaceAll("'", `'\\''`)}'`;

/** The same request as a shell command. It names the variable `TOKEN` and never contains the token. */
export function curl(call: Call): string {
  const method = call.method === 'GET' ? '' : `-X ${call.method} `;
  const lines = [`curl ${method}${quoted(API_URL + call.url)}`];
  if (token.get()) lines.push('-H "Authorization: Bearer $TOKEN"');
  if (call.body) lines.push(`--data-raw ${quoted(call.body)}`);
  return lines.join(' \\\n  ');
}
