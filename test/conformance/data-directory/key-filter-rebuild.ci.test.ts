// A key filter that deleted keys have filled is replaced while the database is in use.
import { Level } from "level";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { KeyFilter } from "../../../src/node/io/level/key-filter.ts";
import { LevelStorage } from "../../../src/node/io/level/level-storage.ts";
import { WriteThrottle } from "../../../src/node/io/level/write-throttle.ts";
import { systemClock } from "../../../src/node/io/system-clock.ts";
import type { Clock } from "../../../src/ports/clock.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { storageKeyOf } from "../../unit/node/support.ts";

const FILTER_BYTES = 4_096;
/** Enough to set three quarters of the bits. */
const FILLING_KEYS = 4 * FILTER_BYTES;
const SOON = { timeout: 60_000, interval: 10 };

let storage: LevelStorage;
let rebuilds = 0;
/** The filter's next check of whether it is full, which the test runs. */
let check: (() => void) | undefined;

const clock: Clock = {
  ...systemClock,
  after: (ms, action) => {
    if (ms !== 1_000) return systemClock.after(ms, action);
    check = action;
    return { cancel: () => {} };
  },
};

beforeEach(async () => {
  [rebuilds, check] = [0, undefined];
  const telemetry = new RecordingTelemetry();
  vi.spyOn(telemetry.log, "info").mockImplementation(() => void (rebuilds += 1));
  const limits = { storageMemoryBytes: 16 * FILTER_BYTES };
  storage = await LevelStorage.open(temporaryFolder(), limits, { clock, telemetry });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await storage.close();
  });
});

function keysOf(prefix: string, length: number): readonly Uint8Array[] {
  return Array.from({ length }, (_, at) => storageKeyOf(`${prefix}${at}`));
}

function put(keys: readonly Uint8Array[]): Promise<void> {
  return storage.batch(
    keys.map((key) => ({ key, value: key })),
    { sync: false },
  );
}

async function fillWithDeleted(prefix: string): Promise<void> {
  const keys = keysOf(prefix, FILLING_KEYS);
  await put(keys);
  await storage.batch(
    keys.map((key) => ({ key, value: undefined })),
    { sync: false },
  );
}

/** How many of 1,000 absent keys the filter lets through. */
async function falsePositives(): Promise<number> {
  const lookups = vi.spyOn(Level.prototype, "getMany");
  await storage.getMany(keysOf("absent", 1_000));
  return lookups.mock.lastCall?.[0].length ?? Number.NaN;
}

/** Holds the next write back after its keys have entered the filter. @returns the function that ends it */
function holdNextWrite(): (error?: Error) => void {
  let end: (error?: Error) => void = () => {};
  const held = new Promise<void>((resolve, reject) => {
    end = (error) => (error === undefined ? resolve() : reject(error));
  });
  vi.spyOn(WriteThrottle.prototype, "run").mockImplementationOnce((_, write) => held.then(write));
  return end;
}

test("the filter is rebuilt each time it fills, and keeps the keys written before and meanwhile", async () => {
  const stored = [...keysOf("before", 300)];
  await put(stored);
  for (const round of [1, 2, 3]) {
    await fillWithDeleted(`round${round}-`);
    expect(await falsePositives()).toBeGreaterThan(300);
    check?.();
    for (let at = 0; at < 200 && rebuilds < round; at++) {
      stored.push(storageKeyOf(`meanwhile${round}-${at}`));
      await put(stored.slice(-1));
    }
    await expect.poll(() => rebuilds, SOON).toBe(round);
    expect(await falsePositives()).toBeLessThan(30);
    expect(await storage.getMany(stored)).not.toContain(undefined);
  }
});

test("a filter that stored keys have filled is not rebuilt", async () => {
  await put(keysOf("stored", FILLING_KEYS));
  expect(check).toBeUndefined();
});

test("the new filter has the keys of a write that began before it", async () => {
  await fillWithDeleted("old");
  const end = holdNextWrite();
  const keys = keysOf("slow", 100);
  const writing = put(keys);
  const scans = vi.spyOn(Level.prototype, "keys");
  check?.();
  await put(keysOf("later", 1));
  expect(scans).not.toHaveBeenCalled();
  end();
  await writing;
  await expect.poll(() => rebuilds, SOON).toBe(1);
  expect(await storage.getMany(keys)).not.toContain(undefined);
});

test("the filter is not rebuilt between a failed write and the reopen that settles it", async () => {
  await fillWithDeleted("old");
  const checks = vi.spyOn(KeyFilter.prototype, "checkSoon");
  await put(keysOf("any", 1));
  const filter = checks.mock.contexts[0] as KeyFilter;
  const end = holdNextWrite();
  const writing = put(keysOf("failed", 1));
  check?.();
  end(new Error("Input/output error"));
  await expect(writing).rejects.toThrow("Input/output error");
  await expect.poll(() => filter.isPending, SOON).toBe(false);
  expect(rebuilds).toBe(0);

  await storage.reopen();
  await put(keysOf("any", 1));
  check?.();
  await expect.poll(() => rebuilds, SOON).toBe(1);
});
