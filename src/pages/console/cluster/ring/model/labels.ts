/** Names up to this length fit into the ring for any number of members. */
const SHORT = 5;

/**
 * Shortens long names with a common prefix, such as `quorate-0` and `quorate-1`, to the part after the last common
 * hyphen.
 */
export function labelsOf(names: readonly string[]): ReadonlyMap<string, string> {
  const [first = ""] = names;
  const isLong = names.length > 1 && names.some((name) => name.length > SHORT);
  let common = isLong ? first.lastIndexOf("-") + 1 : 0;
  while (common > 0 && !names.every((name) => name.startsWith(first.slice(0, common)))) {
    common = common < 2 ? 0 : first.lastIndexOf("-", common - 2) + 1;
  }
  return new Map(names.map((name) => [name, name.slice(common)]));
}
