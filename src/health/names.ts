/** The maximum number of names in one sentence. */
const NAMED_MAX = 8;

/** Lists names, truncated if there are many: `n1, n2, 12 more`. */
export function namesText(names: readonly string[]): string {
  const others = names.length - NAMED_MAX;
  return [...names.slice(0, NAMED_MAX), ...(others > 0 ? [`${others} more`] : [])].join(", ");
}

/** All names in a sentence: `n1, n2 and n3`. */
export function listed(names: readonly string[]): string {
  const last = names.at(-1) ?? "nobody";
  return names.length < 2 ? last : `${names.slice(0, -1).join(", ")} and ${last}`;
}
