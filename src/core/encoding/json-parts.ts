const QUOTE = 0x22;
const BACKSLASH = 0x5c;
/** Each of `,`, `:`, `[` and `{` begins one more part of the text: an element, a field's value, a list, an object. */
const BEGINS_PART = new Uint8Array(256);
for (const sign of [0x2c, 0x3a, 0x5b, 0x7b]) BEGINS_PART[sign] = 1;

/**
 * Whether the JSON has more than `max` elements, fields, lists and objects. It guards `JSON.parse` against a client's
 * body: the parser allocates an object per part, so a body full of `{},` can block it for seconds. This scan stops at
 * the first excess part. The result is meaningless for invalid JSON.
 */
export function hasMoreJsonParts(json: Uint8Array, max: number): boolean {
  let parts = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at] ?? 0;
    if (byte === QUOTE) {
      isInString = !isInString;
    } else if (isInString) {
      // Skip the escaped character, which may be a quote.
      if (byte === BACKSLASH) at += 1;
    } else if (BEGINS_PART[byte] === 1) {
      parts += 1;
      if (parts > max) return true;
    }
  }
  return false;
}
