/**
 * `npm run bench -- operations`: CPU time of an operation on three nodes in this one process, connected over
 * loopback, without HTTP, LevelDB and fsync. Unlike time on the clock, CPU time is about the same on a quiet
 * machine and on one that is merely shared, so two builds can be compared in interleaved rounds.
 *
 * `--leveldb` includes LevelDB and fsync. `--only TEXT` runs the rows whose name contains the text.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import { DEFAULT_BUCKET } from "../../src/core/buckets/bucket.ts";
import { utf8 } from "../../src/core/encoding/bytes.ts";
import { parseKey, type BucketName, type Key } from "../../src/core/ids.ts";
import { LevelStorage } from "../../src/node/io/level/level-storage.ts";
import type { BatchItem } from "../../src/ports/operations.ts";
import { CONNECTIONS } from "../load/load.ts";
import { positive } from "../options.ts";
import { openThreeNodes, SIBLINGS_BUCKET, STRONG_BUCKET } from "./three-nodes.ts";
import { randomValue } from "../load/values.ts";

const KEYS = Array.from({ length: 10_000 }, (_, nth) => parseKey(utf8(`key${nth}`)));
const WARM_UP_SECONDS = 2;
/** Long, so that a loaded machine fails no batch. */
const TIMEOUT_MS = 30_000;
const BATCH_ITEMS = 64;
/** Concurrent batches. */
const BATCHES = 8;

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "3" },
    only: { type: "string", default: "" },
    leveldb: { type: "boolean", default: false },
  },
});
const seconds = positive("seconds", values.seconds);

const folder = values.leveldb ? await mkdtemp(join(tmpdir(), "kv-operations-")) : undefined;
const storages =
  folder === undefined
    ? []
    : await Promise.all(["n1", "n2", "n3"].map((id) => LevelStorage.open(join(folder, id))));
const { operations, close } = await openThreeNodes({ storages });
const nextContent = () => ({
  value: randomValue(100),
  contentType: undefined,
  contentEncoding: undefined,
});
let turn = 0;
const nextKey = () => {
  turn += 1;
  const key = KEYS[turn % KEYS.length];
  if (key === undefined) throw new Error("there are keys");
  return key;
};
const get = (bucket: BucketName) => (): Promise<unknown> =>
  operations.read({ bucket, key: nextKey(), timeoutMs: undefined, r: undefined });
/** Written out without a spread, so that operations are measured and not copies of objects. */
const write = (bucket: BucketName, key: Key, context: string | undefined) =>
  operations.write({
    bucket,
    key,
    context,
    timeoutMs: undefined,
    w: undefined,
    durability: undefined,
    ttlSeconds: undefined,
    writeId: undefined,
    attempt: 1,
    content: nextContent(),
  });
const put = (): Promise<unknown> => write(DEFAULT_BUCKET, nextKey(), undefined);
/** The context that the last write of each key returned. */
const contexts = new Map<Key, string | undefined>();
const putWithContext = async (): Promise<void> => {
  const key = nextKey();
  const { context } = await write(SIBLINGS_BUCKET, key, contexts.get(key));
  contexts.set(key, context);
};

const getItem = (): BatchItem => ({
  kind: "read",
  bucket: DEFAULT_BUCKET,
  key: nextKey(),
  r: undefined,
});
const putItem = (): BatchItem => ({
  kind: "write",
  bucket: DEFAULT_BUCKET,
  key: nextKey(),
  content: nextContent(),
  w: undefined,
  durability: undefined,
  ttlSeconds: undefined,
  writeId: undefined,
  attempt: 1,
});
const batchOf = (length: number, item: () => BatchItem) => async (): Promise<void> => {
  const items = Array.from({ length }, item);
  for (const result of await operations.batch({ items, timeoutMs: TIMEOUT_MS })) {
    if (result.kind === "failed") throw result.error;
  }
};

/** Runs as many single operations at a time as the other benchmarks have connections. Returns figures per key. */
async function run(
  operation: () => Promise<unknown>,
  { forSeconds, keys }: { forSeconds: number; keys: number },
) {
  const end = performance.now() + forSeconds * 1_000;
  const before = process.cpuUsage();
  let count = 0;
  const worker = async (): Promise<void> => {
    for (; performance.now() < end; count += keys) await operation();
  };
  await Promise.all(Array.from({ length: keys === 1 ? CONNECTIONS : BATCHES }, worker));
  const { user, system } = process.cpuUsage(before);
  return { count, user: user / count, system: system / count };
}

for (const [name, operation, keys = 1] of [
  ["put, W=2", put],
  ["put with context, siblings", putWithContext],
  ["put, strong", () => write(STRONG_BUCKET, nextKey(), undefined)],
  ["get, R=2", get(DEFAULT_BUCKET)],
  ["get, strong", get(STRONG_BUCKET)],
  ["put, batches of 1", batchOf(1, putItem)],
  ["put, batches of 64", batchOf(BATCH_ITEMS, putItem), BATCH_ITEMS],
  ["get, batches of 1", batchOf(1, getItem)],
  ["get, batches of 64", batchOf(BATCH_ITEMS, getItem), BATCH_ITEMS],
] as const) {
  if (!name.includes(values.only)) continue;
  await run(operation, { forSeconds: WARM_UP_SECONDS, keys });
  const { count, user, system } = await run(operation, { forSeconds: seconds, keys });
  console.log(
    `${name}: ${user.toFixed(1)} µs of user time, ${system.toFixed(1)} µs of the system's, ${count} operations`,
  );
}
await close();
for (const storage of storages) await storage.close();
if (folder !== undefined) await rm(folder, { recursive: true });
