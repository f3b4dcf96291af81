// Control characters, and characters that are invisible or change the direction of the text around them.
// The joiners U+200C and U+200D are left alone, because emoji and several scripts need them.
const HIDDEN = /[\0-\x08\x0b-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g;

/** Replaces hidden characters with escapes, so that foreign text cannot pretend to be other text. */
export function visible(text: string): string {
  return text.replace(HIDDEN, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** The beginning of a text, for a cell of a table. */
export function oneLine(text: string, lengthMax = 200): string {
  const line = visible(text.slice(0, lengthMax)).replaceAll('\n', '\\n').replaceAll('\t', '\\t');
  return text.length > lengthMax ? `${line}…` : line;
}

/** The messages of the nodes begin in lower case and have no full stop. */
export function sentence(message: string): string {
  // A first word such as `auth.enabled` is a name, whose case must stay.
  const text = visible(message.replace(/^[a-z](?=[a-z]*([,:]? |$))/, (letter) => letter.toUpperCase()));
  return /[.?!]$/.test(text) ? text : `${text}.`;
}

/** The id that a Kafka client has chosen, of which `pay_3A1.escaped` is the stored form. Other ids stay. */
export function unescaped(id: string): string {
  if (!id.endsWith('.escaped')) return id;
  try {
    return decodeURIComponent(id.slice(0, -'.escaped'.length).replaceAll('_', '%'));
  } catch {
    return id;
  }
}
