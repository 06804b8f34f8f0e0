// `WriteBudget` limits the bytes of large writes in flight. The limit grows while writes finish
// quickly and shrinks when they are slow.
// It starts at 2 MiB. A write is large above 16 KiB, and slow above 500 ms. The metric label
// "writeRoomBytesMax" counts the writes that it rejects.

import { describe, expect, test } from "vitest";
import { Budgets, type BudgetsOptions } from "../../../../src/coordinator/admission/budgets.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain, failureOf } from "../../../support/virtual/virtual-cluster.ts";
import { put as putItem } from "../batching/support.ts";

const MiB = 1024 * 1024;

/** A write budget, and a `put` (1 MiB by default) to a disk that writes `bytesPerMs`. */
function setUp(bytesPerMs: number) {
  const time = new VirtualTime({ drain });
  const clock = time.clock();
  const telemetry = new RecordingTelemetry();
  const options = { requestTimeoutMs: 2_000, requestTimeoutMaxMs: 30_000 } as BudgetsOptions;
  const config = firstClusterConfig(parsePeers("n1=h1:1"));
  const budgets = new Budgets(options, {
    clock,
    telemetry,
    clusterConfig: () => config,
    admission: { deadlineOf: () => Infinity },
    measureBucket: () => expect.unreachable(),
    read: () => expect.unreachable(),
  });
  const run = (
    bytes: number,
    write: (leftMs?: number) => Promise<void>,
    timeoutMs?: number,
  ): Promise<void> => {
    const writes = [putItem("k", new Uint8Array(bytes))];
    return budgets.run({ writes, isAtomic: true, attempt: 1, timeoutMs }, (_, leftMs) =>
      write(leftMs),
    );
  };
  const tookMs: number[] = [];
  // One entry per admitted write: what is left of its timeout, or undefined for the full default.
  const admittedTimeouts: (number | undefined)[] = [];
  let diskFreeAt = 0;
  const put = (timeoutMs?: number, bytes = MiB): Promise<void> => {
    const write = async (leftMs?: number): Promise<void> => {
      admittedTimeouts.push(leftMs);
      const startedAt = clock.now();
      diskFreeAt = Math.max(diskFreeAt, startedAt) + bytes / bytesPerMs;
      await sleep(clock, diskFreeAt - startedAt);
      tookMs.push(clock.now() - startedAt);
    };
    return run(bytes, write, timeoutMs);
  };
  return { time, telemetry, run, put, tookMs, admittedTimeouts };
}

describe("the byte budget for concurrent large writes", () => {
  test.each([4, 20, 200])(
    "adapts to a disk speed of %i MiB/s: no write is rejected, and all but the first 16 take under 1 s",
    async (speed) => {
      const { time, put, tookMs, telemetry } = setUp((speed * MiB) / 1_000);
      await time.settled(Promise.all(Array.from({ length: 64 }, () => put())), {
        withinMs: 40_000,
      });
      expect(Math.max(...tookMs.slice(16))).toBeLessThan(1_000);
      expect(telemetry.count("refused", "writeRoomBytesMax")).toBe(0);
    },
  );

  test("counts queueing time against a client's timeout, but not against the default timeout", async () => {
    const { time, put, admittedTimeouts, telemetry } = setUp(MiB / 400);
    const first = Array.from({ length: 8 }, () => put());
    const [shortTimeout, longTimeout] = [failureOf(put(300)), put(20_000)];
    expect(await time.settled(shortTimeout)).toMatchObject({
      code: "overloaded",
      outcome: "not-applied",
      data: { retryAfterMs: 1_000 },
    });
    expect(time.now()).toBe(300);
    expect(telemetry.count("refused", "writeRoomBytesMax")).toBe(1);
    await time.settled(Promise.all([...first, longTimeout]));
    expect(admittedTimeouts.slice(0, 8)).toEqual(Array.from({ length: 8 }, () => undefined));
    expect(admittedTimeouts[8]).toBeLessThan(20_000);
  });

  test("does not grow when writes fail immediately", async () => {
    const { time, run, put, admittedTimeouts } = setUp(MiB / 400);
    const failures = Array.from({ length: 32 }, () =>
      failureOf(run(MiB, () => Promise.reject(new KvError("write-unavailable", "")))),
    );
    await time.settled(Promise.all(failures));
    const writes = Array.from({ length: 8 }, () => put());
    await drain();
    // Two writes of 1 MiB fill the initial budget.
    expect(admittedTimeouts.length).toBe(2);
    await time.settled(Promise.all(writes));
  });

  test("grows only by the batch's size when a fast batch follows slow writes", async () => {
    const { time, run, put, admittedTimeouts } = setUp(MiB / 600);
    for (let slow = 0; slow < 2; slow++) await time.settled(put());
    await time.settled(run(4 * MiB, () => Promise.resolve()));
    const before = admittedTimeouts.length;
    const writes = Array.from({ length: 16 }, () => put());
    await drain();
    // The slow writes shrank the budget to 1 MiB, and the batch added 4 MiB.
    expect(admittedTimeouts.length - before).toBe(5);
    await time.settled(Promise.all(writes), { withinMs: 40_000 });
  });

  test("never queues a small value behind large ones", async () => {
    const { time, put, admittedTimeouts } = setUp(MiB / 400);
    const large = Array.from({ length: 20 }, () => put());
    const before = admittedTimeouts.length;
    const small = put(300, 16 * 1024);
    expect(admittedTimeouts.length).toBe(before + 1);
    await time.settled(Promise.all([...large, small]));
  });
});
