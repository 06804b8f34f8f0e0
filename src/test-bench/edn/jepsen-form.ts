export type JepsenForm = "edn" | "json" | "log";

/** A map with a keyword as its first key, perhaps tagged or in a collection. JSON never starts so. */
const EDN_START = /^[\s,[(]*(#[\w./-]+\s*)?\{\s*:/;
const JSON_START = /^[\s[]*\{/;
/** Quorate's own JSON Lines have neither. */
const JSON_FIELDS = [/"type"\s*:\s*":?invoke"/, /"f"\s*:/];
export const LOGGED_OPERATION = /(?:^|\s)\d+\s+:(?:invoke|ok|fail|info)\s+:/;

/** @returns undefined if the lines are not a Jepsen history */
export function jepsenFormOf(lines: readonly string[]): JepsenForm | undefined {
  const code = lines.filter((line) => !/^\s*(;|$)/.test(line));
  const start = code.slice(0, 3).join("\n");
  const has = (pattern: RegExp): boolean => code.some((line) => pattern.test(line));
  if (EDN_START.test(start)) return "edn";
  if (JSON_START.test(start)) return JSON_FIELDS.every(has) ? "json" : undefined;
  return has(LOGGED_OPERATION) ? "log" : undefined;
}
