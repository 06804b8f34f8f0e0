const UNIT_MS: ReadonlyMap<string, number> = new Map([
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
  ["s", 1_000],
]);
const PART =
  /(\d{1,9}(?:\.\d{1,3})?) ?(d(?:ays?)?|h(?:ours?)?|m(?:in(?:ute)?s?)?|s(?:ec(?:ond)?s?)?) ?/gy;

/** Parses `90s`, `1h30m` or `7 days`. A number alone has no unit, and is refused. @returns whole milliseconds */
export function durationMsOf(text: string): number | undefined {
  const parts = [...text.matchAll(PART)];
  if (text === "" || parts.map(([part]) => part).join("") !== text) return undefined;
  const each = parts.map(
    ([, count, unit = ""]) => Number(count) * (UNIT_MS.get(unit.charAt(0)) ?? 0),
  );
  return Math.round(each.reduce((sum, ms) => sum + ms));
}

/** Exact, in the largest unit that divides it, such as `7d` or `90m`. */
export function exactDurationText(ms: number): string {
  const [unit, unitMs] = [...UNIT_MS].find(([, length]) => ms % length === 0) ?? ["s", 1_000];
  return `${ms / unitMs}${unit}`;
}
