import { randomBytes } from "node:crypto";

/**
 * How a load chooses keys. `apart`: every key once before any repeats, with consecutive keys far
 * apart. `new`: keys outside the set, each used once.
 */
export type KeyChoice = "uniform" | "zipf" | "apart" | "new";

/** Keys that are written together before a load uses them. */
export interface KeySet {
  /** Distinguishes sets. All names in a set have the same length. */
  readonly prefix: string;
  readonly count: number;
}

/** From YCSB (Cooper et al., 2010): one key in 10,000 gets about a tenth of the requests. */
const ZIPF_EXPONENT = 0.99;
const DRAWS = 65_536;
/** A prime that is not the size of any set, so that its multiples visit every index of a set. */
const STRIDE = 7_368_787;

const KEYS = 10_000;
/** Sets of large values have fewer keys, so that each is filled within seconds. */
const SET_BYTES_MAX = 32 * 2 ** 20;

/** Each size of value has a set of keys of its own. */
export function keySetOf(valueBytes: number): KeySet {
  return {
    prefix: `v${String(valueBytes).padStart(6, "0")}-`,
    count: Math.min(KEYS, Math.floor(SET_BYTES_MAX / valueBytes)),
  };
}

export function keyName({ prefix }: KeySet, index: number): string {
  return `${prefix}${String(index).padStart(8, "0")}`;
}

/** A source of unused keys, which are scattered like session ids. */
export function newKeys(): () => string {
  const source = randomBytes(4).toString("hex");
  let count = 0;
  // Multiplying by an odd number permutes the 32-bit integers.
  return () => (Math.imul(count++, 0x9e3779b1) >>> 0).toString(16).padStart(8, "0") + source;
}

/**
 * Key indices, generated in advance with a fixed seed. Every driver samples them uniformly, so all
 * use the same key distribution and none pays for generating it.
 */
export function randomKeyIndexes(choice: KeyChoice, { count }: KeySet): Uint32Array {
  if (choice === "new") throw new Error("this driver cannot generate new keys");
  if (choice === "apart")
    return Uint32Array.from({ length: count }, (_, nth) => indexApart(nth, count));
  const random = seeded(20_251);
  // With fewer draws, the keys drawn from a large set would all fit in a cache.
  const draws = new Uint32Array(Math.max(DRAWS, count));
  if (choice === "uniform") return draws.map(() => Math.floor(random() * count));
  const weights = Array.from({ length: count }, (_, rank) => 1 / (rank + 1) ** ZIPF_EXPONENT);
  const cumulative: number[] = [];
  let total = 0;
  for (const weight of weights) cumulative.push((total += weight));
  return draws.map(() => firstAbove(cumulative, random() * total));
}

function indexApart(nth: number, count: number): number {
  return (nth * STRIDE) % count;
}

/** Index of the first of the ascending numbers that is above `bound`. */
function firstAbove(ascending: readonly number[], bound: number): number {
  let low = 0;
  let high = ascending.length - 1;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ascending[middle] ?? Infinity) > bound) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** mulberry32: small, and good enough to spread keys. */
function seeded(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}
