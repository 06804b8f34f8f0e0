// Four applications, each with and without a bug, and the properties that tell the two apart.
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { BucketSettings, KvClient } from "../../../../src/client/client.ts";
import {
  assertConsistent,
  createRecorder,
  runSchedule,
  schedules,
  simulate,
  type Schedule,
} from "../../../../src/testing/testing.ts";
import { runDetailsOf } from "./run-details.ts";

export interface PlantedBug {
  readonly name: string;
  readonly schedules: fc.Arbitrary<Schedule<unknown>>;
  holds(schedule: Schedule<unknown>, options: { readonly isFixed: boolean }): Promise<void>;
  readonly message: RegExp;
  /** The longest counterexample that counts as shrunk. */
  readonly stepsMax: number;
}

interface Access {
  readonly isWrite: boolean;
  readonly node: string;
}

const accesses = schedules(fc, {
  operations: fc.record({ isWrite: fc.boolean(), node: fc.constantFrom("n1", "n2", "n3") }),
});
const deposits = schedules(fc, { operations: fc.record({ client: fc.nat(1) }) });
const STRONG = { bucket: "accounts" };

function readsAreFresh(buggy: BucketSettings): PlantedBug["holds"] {
  return async (schedule: Schedule<Access>, { isFixed }) => {
    const buckets = { default: isFixed ? {} : buggy };
    const history = await simulate({ seed: schedule.seed, buckets }, async (cluster) => {
      const recorder = createRecorder(cluster);
      await runSchedule<Access, unknown>(cluster, schedule, ({ isWrite, node }, index) => {
        const kv = recorder.record(cluster.clientOf(node));
        return isWrite ? kv.put("k", `v${index}`) : kv.get("k");
      });
      return recorder.finish();
    });
    assertConsistent(history, { pre: fc.pre });
  };
}

type Deposit = (kv: KvClient, isFixed: boolean, id: string) => Promise<unknown>;

function countIsRight(deposit: Deposit): PlantedBug["holds"] {
  return (schedule: Schedule<{ readonly client: number }>, { isFixed }) =>
    simulate(
      { seed: schedule.seed, buckets: { accounts: { mode: "strong" } } },
      async (cluster) => {
        const clients = [cluster.client, cluster.clientOf("n2")];
        const results = await runSchedule(cluster, schedule, ({ client }, index) =>
          deposit(clients[client] ?? cluster.client, isFixed, `deposit-${index}`),
        );
        const count = Number((await cluster.client.get("n", STRONG)).text() ?? 0);
        assert.ok(count >= results.filter(({ ok }) => ok).length, "a deposit was lost");
        assert.ok(count <= results.length, "a deposit counted twice");
      },
    );
}

const readThenWrite: Deposit = async (kv, isFixed) => {
  const next = (text = "0"): string => String(Number(text) + 1);
  if (isFixed) return kv.update("n", ([old]) => next(old?.text()), STRONG);
  return kv.put("n", next((await kv.get("n", STRONG)).text()), STRONG);
};

const retried: Deposit = (kv, isFixed, writeId) => {
  const send = () => kv.increment("n", { ...STRONG, ...(isFixed && { writeId }) });
  return send().catch(send);
};

export const PLANTED_BUGS: readonly PlantedBug[] = [
  {
    name: "a stale read at R=W=1",
    schedules: accesses,
    holds: readsAreFresh({ r: 1, w: 1 }),
    message: /settings allow this \(N=3, R=1, W=1, sync\)/,
    stepsMax: 5,
  },
  {
    name: "a lost async write",
    schedules: accesses,
    holds: readsAreFresh({ durability: "async" }),
    message: /settings allow this \(N=3, R=2, W=2, async\)/,
    stepsMax: 5,
  },
  {
    name: "an update without a condition",
    schedules: deposits,
    holds: countIsRight(readThenWrite),
    message: /a deposit was lost/,
    stepsMax: 4,
  },
  {
    name: "a retry without an idempotency key",
    schedules: deposits,
    holds: countIsRight(retried),
    message: /a deposit counted twice/,
    stepsMax: 4,
  },
];

export function search(
  bug: PlantedBug,
  {
    isFixed,
    ...parameters
  }: { readonly isFixed: boolean; readonly seed: number; readonly numRuns: number },
) {
  return runDetailsOf(
    fc.asyncProperty(bug.schedules, (schedule) => bug.holds(schedule, { isFixed })),
    parameters,
  );
}
