/**
 * Characters that control a terminal: C0 and C1 controls, which can hide text, rename the window or inject input, and
 * the bidirectional formatting characters.
 */
const ACTING = /\r(?!\n)|[^\P{Control}\r\n\t]|[\u202A-\u202E\u2066-\u2069]/gu;
const BREAKING = /[\r\n\t]/g;
/** The colour codes that kv itself uses. */
const PAINT = new RegExp(String.raw`(\u001B\[(?:1|22|31|32|33|39)m)`);

/** Escapes control characters for a terminal. In JSON the escapes mean the same as the characters. */
export function escapeControls(text: string): string {
  return text.replace(ACTING, escaped);
}

/** Also escapes line endings and tabs, for use in a table cell or a sentence. */
export function escapeInline(text: string): string {
  return escapeControls(text).replace(BREAKING, escaped);
}

/** Like `escapeControls`, but keeps kv's own colour codes. */
export function escapeKeepingColors(text: string): string {
  return text
    .split(PAINT)
    .map((part, at) => (at % 2 === 1 ? part : escapeControls(part)))
    .join("");
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
