import { utf8 } from "../../src/core/encoding/bytes.ts";
import { systemClock } from "../../src/node/io/system-clock.ts";
import { ValueSeparatingStorage } from "../../src/node/store/value-separation.ts";
import { CommitQueue } from "../../src/node/store/commit-queue.ts";
import { ChangeLog } from "../../src/node/store/change-log.ts";
import { GcWatermark } from "../../src/node/store/gc-watermark.ts";
import { LeaseTimers } from "../../src/node/store/leases/lease-timers.ts";
import { Quarantine } from "../../src/node/store/quarantine.ts";
import { ReadQueue } from "../../src/node/replica/read-queue.ts";
import { RecordCache } from "../../src/node/store/record-cache.ts";
import { SpaceWatch } from "../../src/node/store/space-watch.ts";
import { TreeStore } from "../../src/node/store/trees/tree-store.ts";
import { StoredRecords } from "../../src/node/store/stored-records.ts";
import type { Storage } from "../../src/ports/storage.ts";
import { silentTelemetry } from "./silent-telemetry.ts";

const OPTIONS = {
  commitQueueMax: 10_000,
  commitQueueBytesMax: 128 * 1024 * 1024,
  commitBatchBytesMax: 1_000_000,
  readQueueMax: 10_000,
  diskFreeBytesMin: 0,
  // Never during a benchmark.
  diskPollMs: 3_600_000,
  slowOperationMs: 60_000,
};
const POSITION = { key: utf8("position"), value: utf8("1") };

export const DEADLINE = systemClock.now() + 3_600_000;

interface Records {
  readonly commits: CommitQueue;
  readonly reads: ReadQueue;
  readonly storage: ValueSeparatingStorage;
  readonly close: () => Promise<void>;
}

/** A node's record store, configured as in a finalised cluster. */
export async function openRecords(
  inner: Storage,
  {
    recordCacheBytes = 64 * 1024 * 1024,
    ...apart
  }: { recordCacheBytes?: number; apartBytesMin?: number } = {},
): Promise<Records> {
  const telemetry = silentTelemetry();
  const storage = new ValueSeparatingStorage(inner, { isFinal: () => true, ...apart });
  const cache = new RecordCache({ recordCacheBytes }, { telemetry });
  const quarantine = new Quarantine({ cache, telemetry });
  const stored = new StoredRecords({ clock: systemClock, storage, quarantine, telemetry });
  const onStorageError = (error: unknown): void => {
    throw new Error("the disk does not fail", { cause: error });
  };
  const common = { cache, clock: systemClock, quarantine, storage, stored, telemetry };
  const recover = (): Promise<void> => storage.reopen();
  const space = await SpaceWatch.open(OPTIONS, { ...common, recover, onStorageError });
  const journal = { positionWrite: () => POSITION, advance: () => {} };
  const watermark = await GcWatermark.open(storage);
  const changeLog = await ChangeLog.open(common);
  const leases = new LeaseTimers(common);
  const writing = { ...common, changeLog, watermark, leases, space, journal, onStorageError };
  const commits = new CommitQueue(OPTIONS, { ...writing, trees: new TreeStore() });
  const close = async (): Promise<void> => {
    await space.stop();
    await commits.close();
    await storage.close();
  };
  return { commits, reads: new ReadQueue(OPTIONS, common), storage, close };
}
