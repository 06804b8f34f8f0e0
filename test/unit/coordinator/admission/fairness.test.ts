// One user's load must not starve another. `BatchPacer` runs a heavy user's batches in slices while a
// light user is active.

import { expect, test } from "vitest";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { get, put } from "../batching/support.ts";
import { BatchPacer } from "../../../../src/coordinator/admission/batch-pacer.ts";
import { sleep } from "../../../../src/ports/clock.ts";

test("one user's small batch overtakes the large batches that another user has queued", async () => {
  // Batches may use half of operationsMax, so one batch of 32 items makes the others queue.
  const cluster = await VirtualCluster.open({ options: { operationsMax: 64 } });
  const ended: string[] = [];
  const batches = ["noisy", "noisy", "noisy", "quiet"].map(async (user) => {
    const item = { ...(user === "noisy" ? put("hot", "v") : get("k")), user };
    const items = Array.from({ length: user === "noisy" ? 32 : 4 }, () => item);
    await cluster.node(1).operations.batch({ items, timeoutMs: undefined });
    ended.push(user);
  });
  await cluster.run(Promise.all(batches));
  expect(ended[0]).toBe("quiet");
});

test.each(["get", "list"] as const)(
  "when one user has all 16 allowed operations in flight, only that user's next %s is rejected",
  async (op) => {
    const cluster = await VirtualCluster.open({ options: { operationsMax: 16 } });
    const node = cluster.node(1);
    const users = [...Array.from({ length: 17 }, () => "noisy"), "quiet"];
    const results = await cluster.run(
      Promise.allSettled(
        users.map((user) => (op === "get" ? node.get("k", { user }) : node.list({ user }))),
      ),
    );
    // The noisy user's 16th and 17th operations, then the quiet user's.
    expect(results.slice(15).map(({ status }) => status)).toEqual([
      "fulfilled",
      "rejected",
      "fulfilled",
    ]);
  },
);

test("a heavy user's batches are throttled only for one second after a light user's operation", async () => {
  const { time } = VirtualCluster.stopped();
  const clock = time.clock();
  const pacer = new BatchPacer({ clock });
  // A user with more than 512 batch items in flight is heavy.
  using _load = pacer.track("heavy", 513);
  pacer.noteOperation("heavy", clock.now());
  expect(pacer.mustPace("heavy")).toBe(false);
  pacer.noteOperation("light", clock.now());
  expect([pacer.mustPace("heavy"), pacer.mustPace("light")]).toEqual([true, false]);
  await time.advance(1_001);
  expect(pacer.mustPace("heavy")).toBe(false);
});

// A slice has 64 items. It waits up to 25 ms for the previous slice, and `waitMsMax` in total.
test.each([
  { sliceMs: 2, starts: [0, 2, 4, 6] },
  { sliceMs: 500, starts: [0, 25, 50, 60] },
])(
  "each slice of a throttled batch waits at most 25 ms for the previous one (slices take $sliceMs ms)",
  async ({ sliceMs, starts }) => {
    const cluster = VirtualCluster.stopped();
    const clock = cluster.time.clock();
    const startedAt = clock.now();
    const started: number[] = [];
    const run = (): Promise<void> => {
      started.push(clock.now() - startedAt);
      return sleep(clock, sliceMs);
    };
    await cluster.run(
      new BatchPacer({ clock }).pace(
        Array.from({ length: 256 }),
        { user: "heavy", until: startedAt + 60 },
        run,
      ),
    );
    expect(started).toEqual(starts);
  },
);
