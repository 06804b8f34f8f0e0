import type { Write } from "../../../../src/test-bench/checker/transaction.ts";
import type { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { pickOf } from "../../scenario/scenario.ts";
import { textIn, type PlannedStep, type Snapshot } from "./sender.ts";

/** A group of keys, and how clients write them. Keys that begin with `second/` are in the second bucket. */
export interface Program {
  readonly keys: readonly [string, ...string[]];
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
  problemOf(read) {
    const sum = BANK.keys.reduce((total, key) => total + Number(textIn(read, key) ?? 0), 0);
    return sum === 0 ? undefined : `The balances add up to ${sum}.`;
  },
};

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

export const PROGRAMS = [BANK, UNIQUE_INDEX, ANYTHING] as const;
