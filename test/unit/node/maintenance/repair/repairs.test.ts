// At most 16 repairs and 4 MiB of records are in flight. Each failure halves the concurrency, and successes raise
// it.
import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseKey } from "../../../../../src/core/ids.ts";
import { recordKey } from "../../../../../src/core/record-key.ts";
import { Repairs } from "../../../../../src/node/maintenance/repair/repairs.ts";
import { sleep } from "../../../../../src/ports/clock.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";

test.for([
  [100, 16],
  [1024 * 1024, 4],
  [3 * 1024 * 1024, 1],
] as const)("records of %i bytes are repaired %i at a time", async ([bytes, concurrencyMax]) => {
  const repairs = new Repairs({ clock: { now: () => 0 }, telemetry: new RecordingTelemetry() });
  const keys = Array.from({ length: 100 }, (_, i) =>
    recordKey(DEFAULT_BUCKET, parseKey(utf8(`${i}`))),
  );
  let running = 0;
  const seen: number[] = [];
  await repairs.run(keys, {
    repair: async () => {
      running += 1;
      seen.push(running);
      for (let ticks = 0; ticks < 20; ticks++) await Promise.resolve();
      running -= 1;
      return bytes;
    },
    onFailure: () => expect.unreachable(),
    isEnded: () => false,
  });
  expect(seen).toHaveLength(100);
  // The first ones begin before any size is known.
  expect(Math.max(...seen.slice(10))).toBe(concurrencyMax);
});

test("repair concurrency drops under overload, and recovers when the overload ends", async () => {
  const repairs = new Repairs({ clock: { now: () => 0 }, telemetry: new RecordingTelemetry() });
  const keys = Array.from({ length: 300 }, (_, i) =>
    recordKey(DEFAULT_BUCKET, parseKey(utf8(`${i}`))),
  );
  // Repairs all keys on a replica that rejects more than `capacity` concurrent repairs.
  const runWith = async (capacity: number): Promise<{ failed: number; concurrency: number }> => {
    const seen = { failed: 0, concurrency: 0 };
    let running = 0;
    await repairs.run(keys, {
      repair: async () => {
        running += 1;
        seen.concurrency = Math.max(seen.concurrency, running);
        const isRefused = running > capacity;
        for (let ticks = 0; ticks < 20; ticks++) await Promise.resolve();
        running -= 1;
        if (isRefused) throw new KvError("overloaded", "queue full");
        return 100;
      },
      onFailure: () => (seen.failed += 1),
      isEnded: () => false,
    });
    return seen;
  };
  expect((await runWith(4)).failed).toBeLessThan(keys.length / 4);
  expect(await runWith(16)).toEqual({ failed: 0, concurrency: 16 });
});

test.for([
  ["distant", () => 200, 64],
  ["short of CPU time", (running: number) => 20 * running, 8],
] as const)(
  "repair concurrency follows queueing, not latency: replicas that are %s",
  async ([, msOf, expected]) => {
    const time = new VirtualTime({ drain });
    const clock = time.clock();
    const repairs = new Repairs({ clock, telemetry: new RecordingTelemetry() });
    const keys = Array.from({ length: 300 }, (_, i) =>
      recordKey(DEFAULT_BUCKET, parseKey(utf8(`${i}`))),
    );
    let running = 0;
    const seen: number[] = [];
    const repair = async (): Promise<number> => {
      seen.push(++running);
      await sleep(clock, msOf(running));
      running -= 1;
      return 100;
    };
    await time.settled(
      repairs.run(keys, {
        repair,
        onFailure: () => expect.unreachable(),
        isEnded: () => false,
        atOnceMax: 64,
      }),
    );
    expect(Math.max(...seen.slice(200))).toBe(expected);
  },
);
