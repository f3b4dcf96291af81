export interface JsonToken {
  kind: 'key' | 'string' | 'literal' | 'layout';
  text: string;
}

const TOKEN = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|\{\s*\}|\[\s*\]|[{}[\],]|[^\s{}[\],]+/g;

const ESCAPE = /\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|\\u[\da-fA-F]{4}|\\./g;
const JSON_START = /^[\s[{]*"/;

/** Without a limit, the indentation of deeply nested values grows with the square of their size. */
const INDENT_LEVELS_MAX = 32;

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Replaces escapes such as `\u00eb` with their characters, and leaves the rest as it is, including all digits. It also accepts
 * the beginning of a document that was cut. Text that is not JSON is not changed.
 */
export function unescapeJson(text: string): string {
  if (!text.includes('\\u') || !(JSON_START.test(text) || isJson(text))) return text;
  return text.replace(ESCAPE, (escape) => {
    if (escape.length === 2) return escape;
    const character: string = JSON.parse(`"${escape}"`);
    // Quotes, backslashes, control characters and halves of surrogate pairs need their escapes.
    return JSON.stringify(character) === `"${character}"` ? character : escape;
  });
}

/** Indents valid JSON. Unlike `JSON.parse`, it keeps large numbers, repeated keys and escapes as they are. */
export function indentJson(json: string): JsonToken[] {
  let depth = 0;
  const newLine = () => `\n${'  '.repeat(Math.min(depth, INDENT_LEVELS_MAX))}`;
  return Array.from(json.matchAll(TOKEN), ([text, string, colon]): JsonToken => {
    if (string) return colon ? { kind: 'key', text: `${string}: ` } : { kind: 'string', text };
    if (text === '{' || text === '[') depth += 1;
    if (text === '{' || text === '[' || text === ',') return { kind: 'layout', text: text + newLine() };
    if (text !== '}' && text !== ']') return { kind: 'literal', text };
    depth -= 1;
    return { kind: 'layout', text: newLine() + text };
  });
}

/** The members of a JSON object, each as JSON text with its exact digits. Other text has none. */
export function membersOf(json: string): Map<string, string> {
  const members = new Map<string, string>();
  if (!/^\s*\{/.test(json) || !isJson(json)) return members;
  let [depth, name, start] = [0, '', 0];
  for (const { 0: text, 1: string, 2: colon, index } of json.matchAll(TOKEN)) {
    if (depth === 1 && colon) [name, start] = [JSON.parse(string!), index + text.length];
    if (depth === 1 && (text === ',' || text === '}')) members.set(name, json.slice(start, index).trim());
    if (text === '{' || text === '[') depth += 1;
    if (text === '}' || text === ']') depth -= 1;
  }
  return members;
}
