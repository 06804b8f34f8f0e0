/** Case matters: `Mb` would be megabits. */
const UNITS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    "": 1,
    kB: 1e3,
    KB: 1e3,
    MB: 1e6,
    GB: 1e9,
    KiB: 2 ** 10,
    MiB: 2 ** 20,
    GiB: 2 ** 30,
  }),
);

/** The bytes in a size such as `50MiB`; NaN if the text is not one. */
export function byteSizeOf(text: string): number {
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?) ?([A-Za-z]*)$/.exec(text) ?? [];
  return Math.round(Number(amount) * (UNITS.get(unit) ?? Number.NaN));
}
