import type { Write } from "../../../../src/test-bench/checker/transaction.ts";
import type { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { pickOf } from "../../scenario/scenario.ts";
import { textIn, type PlannedStep, type Snapshot } from "./sender.ts";

/** A group of keys, and how clients write them. Keys that begin with `second/` are in the second bucket. */
export interface Program {
  readonly keys: readonly [string, ...string[]];
  /** The keys of one request, given all in random order. Default: the first few. */
  pick?(shuffled: readonly string[], rng: SeededRng): readonly string[];
  /** What a client does with the keys that it has picked, in random order. `read` may be outdated or incomplete. */
  plan(keys: readonly string[], read: Snapshot, rng: SeededRng): readonly PlannedStep[];
  /** @returns what is wrong with an atomic read of all keys, if anything */
  problemOf?(read: Snapshot): string | undefined;
}

const OVERDRAFT = -20;
const DELETE: Write = { kind: "delete" };
const put = (value: number | string): Write => ({ kind: "put", value: String(value) });

/** Transfers, by increments or by checked puts. A single-key write leaves the balance as it is. */
const BANK: Program = {
  keys: ["account-0", "account-1", "second/account-2", "second/account-3"],
  plan(keys, read, rng) {
    const amount = 1 + rng.below(10);
    return keys.map((key, at) => {
      const delta = at === 0 ? amount - amount * keys.length : amount;
      const min = delta < 0 ? OVERDRAFT : undefined;
      if (!read.has(key) || rng.below(2) === 0)
        return { key, write: { kind: "increment", delta, min } };
      const balance = Number(textIn(read, key) ?? 0) + delta;
      return { key, checks: read, write: balance === 0 ? DELETE : put(balance) };
    });
  },
  problemOf: problemOfSum,
};

function problemOfSum(read: Snapshot): string | undefined {
  const sum = [...read.keys()].reduce((total, key) => total + Number(textIn(read, key) ?? 0), 0);
  return sum === 0 ? undefined : `The balances add up to ${sum}.`;
}

const USERS = ["user-0", "user-1"] as const;
const ADDRESSES = ["second/address-0", "second/address-1"] as const;

/** A user holds the key of its address, and the address holds the key of its only user. */
const UNIQUE_INDEX: Program = {
  keys: [...USERS, ...ADDRESSES],
  plan([first = "", ...others], read, rng) {
    const old = textIn(read, first);
    if (others.length === 0)
      return [{ key: first, checks: read, write: old === undefined ? DELETE : put(old) }];
    const wanted = pickOf<string>(rng, USERS.some((it) => it === first) ? ADDRESSES : USERS);
    const freed = old === undefined ? [] : [{ key: old, write: DELETE }];
    if (wanted === old) return [{ key: first, checks: read, write: DELETE }, ...freed];
    const claimed = { key: wanted, checks: new Map(), write: put(first) };
    return [{ key: first, checks: read, write: put(wanted) }, claimed, ...freed];
  },
  problemOf(read) {
    const key = UNIQUE_INDEX.keys.find(
      (it) => textIn(read, textIn(read, it) ?? "") !== (textIn(read, it) && it),
    );
    return key && `${key} names ${textIn(read, key)}, which does not name it.`;
  },
};

const TTLS_MS = [50, 200, 600] as const;

/** Any checks and writes. An increment would keep a TTL, so only leases have one, and they are not incremented. */
const ANYTHING: Program = {
  keys: ["free-0", "lease-1", "second/free-2", "second/lease-3"],
  plan: (keys, read, rng) =>
    keys.map((key) => {
      const value = put(rng.below(10));
      const isLease = key.includes("lease");
      const other: Write = isLease ? value : { kind: "increment", delta: 3, max: 15 };
      const write = pickOf(rng, [value, other, DELETE, keys.length > 1 ? undefined : value]);
      const mayCheck = keys.length > 1 || write?.kind !== "increment";
      const checks = write === undefined || (mayCheck && rng.below(3) === 0) ? read : undefined;
      const ttlMs = isLease && write?.kind === "put" ? pickOf(rng, TTLS_MS) : undefined;
      return { key, checks, write, ttlMs };
    }),
};

/** Sales check one price, which is always 0, under shared locks. They take from one stock, mostly with tickets. */
const SHOP: Program = {
  keys: ["price", "stock", "sold-0", "sold-1", "sold-2", "second/sold-3"],
  pick(shuffled, rng) {
    const sold = shuffled.find((key) => key.includes("sold")) ?? "";
    if (rng.below(8) === 0) return [pickOf(rng, ["price", "stock"])];
    return rng.below(4) === 0 ? ["price", sold] : ["price", "stock", sold];
  },
  plan(keys, read, rng) {
    const amount = keys.length < 3 ? 0 : pickOf(rng, [-8, 3, 5]);
    return keys.map((key) => {
      if (key === "price")
        return keys.length === 1 ? { key, write: put(0) } : { key, checks: read };
      const delta = key === "stock" ? 0 - amount : amount;
      if (key === "stock" && rng.below(8) > 0)
        return { key, write: { kind: "increment", delta, min: delta < 0 ? OVERDRAFT : undefined } };
      return { key, checks: read, write: put(Number(textIn(read, key) ?? 0) + delta) };
    });
  },
  problemOf: problemOfSum,
};

/** Wide transactions, which wait for all keys at once and wound their holders, among transfers between two. */
const LEDGER: Program = {
  keys: [
    "entry",
    ...Array.from({ length: 16 }, (_, at) => `${at < 4 ? "second/" : ""}entry-${at}`),
  ],
  pick: (shuffled, rng) => (rng.below(4) === 0 ? shuffled : shuffled.slice(0, 2)),
  plan(keys, read, rng) {
    const checked = keys.slice(2, 2 + rng.below(3));
    const written = keys.filter((key) => !checked.includes(key));
    const transfers = written.map((key, at): PlannedStep => ({
      key,
      write: { kind: "increment", delta: at === 0 ? 1 - written.length : 1 },
    }));
    return [...transfers, ...checked.map((key) => ({ key, checks: read }))];
  },
  problemOf: problemOfSum,
};

export const PROGRAMS = [BANK, UNIQUE_INDEX, ANYTHING, SHOP, LEDGER] as const;
