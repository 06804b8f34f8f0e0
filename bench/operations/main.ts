/**
 * `npm run bench -- operations`: CPU time of an operation on three nodes in this one process, connected over
 * loopback, without HTTP, LevelDB and fsync. Unlike time on the clock, CPU time is about the same on a quiet
 * machine and on one that is merely shared, so two builds can be compared in interleaved rounds.
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { DEFAULT_BUCKET } from "../../src/core/buckets/bucket.ts";
import { utf8 } from "../../src/core/encoding/bytes.ts";
import { parseKey } from "../../src/core/ids.ts";
import type { BucketName, Key } from "../../src/core/ids.ts";
import { CONNECTIONS } from "../load/load.ts";
import { positive } from "../options.ts";
import { openThreeNodes, SIBLINGS_BUCKET, STRONG_BUCKET } from "./three-nodes.ts";

const KEYS = Array.from({ length: 10_000 }, (_, nth) => parseKey(utf8(`key${nth}`)));
const WARM_UP_SECONDS = 2;

const { values } = parseArgs({ options: { seconds: { type: "string", default: "3" } } });
const seconds = positive("seconds", values.seconds);

const { operations, close } = await openThreeNodes();
const content = {
  value: new Uint8Array(100).fill(120),
  contentType: undefined,
  contentEncoding: undefined,
};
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
    content,
  });
const put = (): Promise<unknown> => write(DEFAULT_BUCKET, nextKey(), undefined);
/** The context that the last write of each key returned. */
const contexts = new Map<Key, string | undefined>();
const putWithContext = async (): Promise<void> => {
  const key = nextKey();
  const { context } = await write(SIBLINGS_BUCKET, key, contexts.get(key));
  contexts.set(key, context);
};

/** Runs as many operations at a time as the other benchmarks have connections. */
async function run(operation: () => Promise<unknown>, forSeconds: number) {
  const end = performance.now() + forSeconds * 1_000;
  const before = process.cpuUsage();
  let count = 0;
  const worker = async (): Promise<void> => {
    for (; performance.now() < end; count += 1) await operation();
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, worker));
  const { user, system } = process.cpuUsage(before);
  return { count, user: user / count, system: system / count };
}

for (const [name, operation] of [
  ["put, W=2", put],
  ["put with context, siblings", putWithContext],
  ["put, strong", () => write(STRONG_BUCKET, nextKey(), undefined)],
  ["get, R=2", get(DEFAULT_BUCKET)],
  ["get, strong", get(STRONG_BUCKET)],
] as const) {
  await run(operation, WARM_UP_SECONDS);
  const { count, user, system } = await run(operation, seconds);
  console.log(
    `${name}: ${user.toFixed(1)} µs of user time, ${system.toFixed(1)} µs of the system's, ${count} operations`,
  );
}
await close();
