const COMPACT = { notation: "compact", maximumFractionDigits: 1 } as const;

/** A readable number with at least three digits; millions are abbreviated. */
export function shortNumber(value: number): string {
  if (value >= 1e6) return value.toLocaleString("en", COMPACT);
  return value >= 100 ? Math.round(value).toLocaleString("en") : value.toPrecision(3);
}
