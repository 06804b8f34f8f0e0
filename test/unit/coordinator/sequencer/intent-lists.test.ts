import { describe, expect, test } from "vitest";
import { IntentQueue, type Waiter } from "../../../../src/coordinator/sequencer/intent-queue.ts";
import { NO_TIMESTAMP } from "../../../../src/core/hlc.ts";
import { decodeRecord } from "../../../../src/core/version/record.ts";
import { NO_BALLOT } from "../../../../src/core/version/strong/ballot.ts";
import {
  blockersOf,
  INTENTS_MAX,
  intentsBytes,
  type Claim,
} from "../../../../src/core/version/strong/intent-list.ts";
import {
  intentBytes,
  keyTextOf,
  mayWound,
  wideName,
  type Intent,
} from "../../../../src/core/version/strong/intent.ts";
import {
  encodeStrong,
  type StrongRecord,
} from "../../../../src/core/version/strong/strong-record.ts";
import { OpenIntents } from "../../../../src/node/replica/store/indexes/open-intents.ts";
import type { Clock } from "../../../../src/ports/clock.ts";
import { storageKeyOf } from "../../../support/virtual/virtual-node.ts";

const KEY = storageKeyOf("key");
const OTHER = keyTextOf(storageKeyOf("k".repeat(1_000)));
const BASE = { overdueAtMs: 1, configVersion: 1, timestamp: NO_TIMESTAMP };
const TICKET: Intent = { ...BASE, kind: "ticket", id: "ticket/1" };
const SHARED: Intent = { ...BASE, kind: "pending", id: "shared/1", primary: OTHER, writes: false };
const COMMITTED: Intent = { ...BASE, kind: "committed", id: "committed/1", secondaries: [OTHER] };

function registerOf(...intents: Intent[]): StrongRecord {
  return encodeStrong(KEY, {
    promised: NO_BALLOT,
    accepted: NO_BALLOT,
    registerValue: undefined,
    intents,
  });
}

function copiesOf(intent: Intent, length: number): Intent[] {
  return Array.from({ length }, (_, at) => ({ ...intent, id: `${at}/1` }));
}

describe("a register's intents", () => {
  test("survive encoding, and a single one has no list header", () => {
    const intents = [SHARED, COMMITTED, ...copiesOf(TICKET, INTENTS_MAX - 2)];
    expect(decodeRecord(KEY, registerOf(...intents).bytes)).toMatchObject({ intents });
    expect(intentsBytes([SHARED])).toBe(intentBytes(SHARED));
  });

  test.each([
    ["128 tickets", copiesOf(TICKET, INTENTS_MAX)],
    ["64 KiB of commit records", copiesOf(COMMITTED, 64)],
  ])("admit a commit, but no lock, at %s", (_, intents) => {
    expect(blockersOf("shared", { intents: intents.slice(2) })).toEqual([]);
    expect(blockersOf("shared", { intents })).toEqual(intents);
    expect(blockersOf("write", { intents })).toEqual([]);
  });
});

test("a drain waits for an intent from before a restart, but not for later ones on its key", () => {
  let now = 0;
  const open = new OpenIntents({ now: () => now } as Clock);
  now = 20;
  open.note(keyTextOf(KEY), registerOf(COMMITTED), registerOf(COMMITTED, TICKET));
  open.add(KEY);
  open.note(keyTextOf(KEY), registerOf(COMMITTED, TICKET), registerOf(COMMITTED, SHARED));
  expect(open.keysUpTo(10)).toHaveLength(1);
  expect([COMMITTED, SHARED].map(({ id }) => open.wasStoredBy(10, KEY, id))).toEqual([true, false]);
  open.note(keyTextOf(KEY), registerOf(COMMITTED, SHARED), registerOf(SHARED));
  expect(open.keysUpTo(10)).toEqual([]);
});

/** The positions of those that a free key wakes, of waiters that began in this order. */
function wokenOf(...waiters: (Partial<Waiter> & { claim: Claim })[]): readonly number[] {
  const queue = new IntentQueue();
  const woken: number[] = [];
  for (const [at, waiter] of waiters.entries())
    queue.add({
      name: `${at}/`,
      beganAtMs: at,
      wounds: false,
      writes: false,
      wake: () => woken.push(at),
      ...waiter,
    });
  queue.wake();
  return woken;
}

describe("a free key goes to", () => {
  const [shared, exclusive] = [{ claim: "shared" }, { claim: "exclusive" }] as const;

  test("all readers that are older than the first writer", () => {
    expect(wokenOf(shared, shared, exclusive, shared)).toEqual([0, 1]);
  });

  test("no younger lock while an older writer is between two waits, unless that checks an ETag", () => {
    const away = { ...exclusive, wake: undefined, barrier: { cancel: () => undefined } };
    expect(wokenOf(away, exclusive, shared)).toEqual([]);
    expect(wokenOf(away, { claim: "write" })).toEqual([1]);
    expect(wokenOf({ ...away, isOptimistic: true }, exclusive)).toEqual([1]);
    expect(wokenOf({ ...away, claim: "ticket" }, exclusive)).toEqual([1]);
  });

  test("the oldest wide attempt that wounds, which no other may wound", () => {
    const [older, younger] = [`${wideName(35, "z")}/`, `${wideName(36, "a")}/`];
    const wide = [younger, older].map((name) => ({ claim: exclusive.claim, name, wounds: true }));
    expect(wokenOf(exclusive, ...wide)).toEqual([2]);
    expect([older, `${younger}1`, "small/1"].map((id) => mayWound(younger, id))).toEqual([
      false,
      false,
      true,
    ]);
    expect(mayWound(older, younger)).toBe(true);
  });
});
