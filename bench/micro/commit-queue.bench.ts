import { bench, describe } from "vitest";
import { encodeRecord } from "../../src/core/version/lww/lww-record.ts";
import { MemoryDisk } from "../../src/testing/memory-storage.ts";
import { DEADLINE, openRecords } from "./open-records.ts";
import { keyOf, writeAt } from "./records.ts";

const KEYS = 1_024;

/**
 * Measures merging, queueing and responding. The disk is in memory, so LevelDB and fsync are
 * excluded.
 */
describe.each([1, 64, 512])("commit queue, memory disk, %i writes at once", async (writes) => {
  const { commits: queue } = await openRecords(await new MemoryDisk().open());
  const keys = Array.from({ length: KEYS }, (_, index) => keyOf(`key${index}`));
  let at = 0;
  const writeOne = (): Promise<void> => {
    at += 1;
    const key = keys[at % KEYS] ?? keyOf("key");
    const { version, recent } = writeAt(at);
    const record = encodeRecord(key, version, recent);
    return new Promise((resolve, reject) =>
      queue.write({ key, record, durability: "sync", purpose: "client" }, DEADLINE, (answer) =>
        answer.kind === "ok" ? resolve() : reject(new Error(answer.kind)),
      ),
    );
  };
  bench("are merged, stored and answered", async () => {
    await Promise.all(Array.from({ length: writes }, writeOne));
  });
});
