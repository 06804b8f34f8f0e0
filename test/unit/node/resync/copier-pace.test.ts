import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../../../src/core/hlc.ts";
import { parseKey, parseNodeId } from "../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import type { KvRecord } from "../../../../src/core/version/record.ts";
import { Copier } from "../../../../src/node/resync/copier.ts";
import type { CopierModules } from "../../../../src/node/resync/copier.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/testing/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const PARTITIONS = [1, 2, 3, 4];
const SOURCES = 2;
const PAGES_OF_A_RANGE = 10;
const PAGES = PARTITIONS.length * SOURCES * PAGES_OF_A_RANGE;
const PAGE_BYTES = 1_000;
/** What it takes to fetch a page, to store one, and to note that a partition is whole. */
const STEP_MS = 10;
const KEY = recordKey(DEFAULT_BUCKET, parseKey(utf8("k")));

/** Copies a lost directory. @returns how long that took, and how much of each step went on at once. */
async function copy(resyncBytesPerSecond: number) {
  const time = new VirtualTime({ drain });
  const clock = time.clock();
  const clusterConfig = firstClusterConfig(parsePeers("n1=h:1,n2=h:2,n3=h:3"));
  const running = { fetches: 0, ends: 0 };
  const most = { ...running };
  const step = async (kind: keyof typeof running): Promise<void> => {
    running[kind] += 1;
    most[kind] = Math.max(most[kind], running[kind]);
    await sleep(clock, kind === "ends" ? 3 * STEP_MS : STEP_MS);
    running[kind] -= 1;
  };
  const missingPartitions = {
    toCopy: PARTITIONS,
    checkToCopy: (): readonly number[] => missingPartitions.toCopy,
    generation: 1,
    isFullyInSync: false,
    areInbound: false,
    copied: async (partition: number) => {
      await step("ends");
      missingPartitions.toCopy = missingPartitions.toCopy.filter((other) => other !== partition);
    },
  };
  const sent = new Map<string, number>();
  const modules: Partial<CopierModules> = {
    clock,
    commits: { copy: () => sleep(clock, STEP_MS).then(() => true) } as never,
    clusterConfig: () => clusterConfig,
    isResponding: () => true,
    floorOf: () => NO_TIMESTAMP,
    beforeInSync: () => Promise.resolve(),
    highestFence: () => NO_TIMESTAMP,
    scan: async (peer, { partition }) => {
      const range = `${peer} ${partition}`;
      const number = (sent.get(range) ?? 0) + 1;
      sent.set(range, number);
      await step("fetches");
      const page = { entries: [{ key: KEY, record: {} as KvRecord }], records: 1, through: KEY };
      const ended = number === PAGES_OF_A_RANGE;
      return { kind: "ok", value: { ...page, ended, bytes: PAGE_BYTES, digest: `${number}` } };
    },
    telemetry: new RecordingTelemetry(),
    missingPartitions,
  };
  const options = { commitQueueMax: 100, resyncBytesPerSecond, requestTimeoutMaxMs: 1 };
  const copier = new Copier({ id: parseNodeId("n1"), ...options }, modules as CopierModules);
  const begun = clock.now();
  copier.wake();
  await time.runUntil(() => missingPartitions.toCopy.length === 0);
  const tookMs = clock.now() - begun;
  await time.settled(copier.close());
  return { tookMs, most };
}

test("a page is stored while the next is fetched, but one is fetched and one partition ends at a time", async () => {
  const { tookMs, most } = await copy(1_000_000_000);
  expect(most).toEqual({ fetches: 1, ends: 1 });
  expect(tookMs).toBeLessThan(1.25 * PAGES * STEP_MS);
});

test("all partitions together keep to resyncBytesPerSecond", async () => {
  const { tookMs } = await copy(PAGE_BYTES);
  // No pause follows the last page of a range.
  const seconds = PAGES - PARTITIONS.length * SOURCES;
  expect(tookMs / 1_000).toBeGreaterThanOrEqual(seconds);
  expect(tookMs / 1_000).toBeLessThan(seconds + 1);
});
