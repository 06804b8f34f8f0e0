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

/** A string, with the colon that makes it a name; or a brace. */
const TOKEN = /("(?:[^"\\]|\\.)*")(\s*:)?|[{}]/g;

/**
 * The path of each name that an object has more than once. `JSON.parse` keeps only the last value.
 * @param text valid JSON
 */
export function repeatedNames(text: string): readonly (readonly string[])[] {
  const repeated = new Map<string, readonly string[]>();
  const open: { readonly names: Set<string>; current: string }[] = [];
  for (const [token, quoted = "", colon] of text.matchAll(TOKEN)) {
    const object = open.at(-1);
    if (token === "{") open.push({ names: new Set(), current: "" });
    else if (token === "}") open.pop();
    else if (colon !== undefined && object !== undefined) {
      object.current = String(JSON.parse(quoted));
      const path = open.map(({ current }) => current);
      if (object.names.has(object.current)) repeated.set(JSON.stringify(path), path);
      object.names.add(object.current);
    }
  }
  return [...repeated.values()];
}
