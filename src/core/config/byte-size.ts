import { KvError, excerpt } from "../errors.ts";
import type { Limits } from "./option-values.ts";

// Largest first, because a size is printed in the first unit that fits.
const BINARY = { TiB: 2 ** 40, GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10 };
const DECIMAL = { TB: 1e12, GB: 1e9, MB: 1e6, kB: 1e3, KB: 1e3 };

/** The `B` may be omitted, as in Kubernetes. Case matters: `Mb` would be megabits. */
const UNITS: ReadonlyMap<string, number> = new Map(
  Object.entries({ ...BINARY, ...DECIMAL, B: 1 }).flatMap(([unit, bytes]): [string, number][] => [
    [unit, bytes],
    [unit.slice(0, -1), bytes],
  ]),
);
const UNIT_NAMES = "B, kB, MB, GB, TB, KiB, MiB, GiB or TiB";

/** The parser of every option that is a number of bytes, such as `1048576`, `500MB` or `1.5GiB`. */
export function byteSize({ min, max }: Limits): (text: string) => number {
  return (text) => {
    const [, amount, unit = ""] = /^(\d+(?:\.\d+)?)(?: ?([A-Za-z]+))?$/.exec(text) ?? [];
    // No unit is the entry "", which is `B` with the `B` omitted.
    const factor = UNITS.get(unit);
    if (factor === undefined) {
      throw invalid(`${excerpt(text)} has an unknown unit: use ${UNIT_NAMES} (case matters)`);
    }
    if (amount === undefined || (factor === 1 && amount.includes("."))) {
      throw invalid(`${excerpt(text)} is not a size such as 1048576, 500MB or 1.5GiB`);
    }
    const bytes = Math.round(Number(amount) * factor);
    if (bytes >= min && bytes <= max) return bytes;
    const limit = bytes < min ? `less than ${byteSizeText(min)}` : `more than ${byteSizeText(max)}`;
    const hint = unit === "" && bytes < min ? "; a number without a unit means bytes" : "";
    throw invalid(`${excerpt(text)} is ${limit}${hint}`);
  };
}

/** Like {@link byteSize}, and also accepts the suffix `/s`. */
export function byteRate(limits: Limits): (text: string) => number {
  return (text) => byteSize(limits)(text.replace(/\/s$/, ""));
}

/** A rounded size for people to read, such as `512 B` or `1.2 MiB`; with decimal units, `1.3 MB`. */
export function sizeText(bytes: number, units: "binary" | "decimal" = "binary"): string {
  const sizes = Object.entries(units === "binary" ? BINARY : DECIMAL);
  const [unit, size] = sizes.find(([, size]) => bytes >= size) ?? ["B", 1];
  return `${(bytes / size).toFixed(size === 1 ? 0 : 1)} ${unit}`;
}

/** An option's value: exact, and in a form that {@link byteSize} accepts, such as `1536KiB`. */
export function byteSizeText(bytes: number): string {
  const fitting = Object.entries(BINARY).find(([, size]) => bytes > 0 && bytes % size === 0);
  const [unit, size] = fitting ?? ["B", 1];
  return `${bytes / size}${unit}`;
}

function invalid(detail: string): KvError {
  return new KvError("option-invalid", detail);
}
