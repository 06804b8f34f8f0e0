/**
 * Parses a JSON file that a person wrote, and that an editor may have begun with a byte order mark.
 *
 * @throws SyntaxError
 */
export function parseFileJson(text: string): unknown {
  return JSON.parse(text.replace(/^\uFEFF/, ""));
}

/** The syntax error without the text around the mistake, which some messages quote and which may be a secret. */
export function withoutExcerpt(error: unknown): string {
  return String(error).replace(/, (?:\.\.\.)?".*$/s, "");
}
