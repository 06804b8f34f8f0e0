// `deletePrefix` against scripted calls. test/e2e/kv/del-prefix.slow.test.ts has real nodes and proxies.
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import type {
  BatchOperation,
  BatchResult,
  Bucket,
  DeleteOptions,
  ListOptions,
} from "../../../../src/client/client.ts";
import {
  deletePrefix,
  type DeletePrefixOptions,
  type DeletePrefixProgress,
} from "../../../../src/client/prefix/delete-prefix.ts";
import { UNLESS_LEASE } from "../../../../src/client/calls/call-options.ts";
import type { Page } from "../../../../src/client/prefix/scan.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { errorOf } from "../support.ts";

const PAGE = 10;

interface Script {
  readonly keys?: number;
  readonly size?: number;
  readonly bucket?: Partial<Bucket> | KvError;
  readonly onList?: (options: ListOptions) => void;
  readonly onDelete?: (key: number, options: DeleteOptions) => unknown;
}

/** A bucket with the keys "0", "1", …, in pages of ten. */
function scripted({ keys = 35, size, bucket = {}, onList, onDelete }: Script = {}) {
  const seen = {
    lists: [] as ListOptions[],
    deleted: [] as number[],
    slept: [] as number[],
    progress: [] as DeletePrefixProgress[],
  };
  const client = {
    admin: {
      async bucket(): Promise<Bucket> {
        if (bucket instanceof KvError) throw bucket;
        return { mode: "lww", n: 3, r: 2, w: 2, ...bucket } as Bucket;
      },
    },
    async listPage(options: ListOptions): Promise<Page> {
      const { index, count } = options.segment ?? { index: 0, count: 1 };
      seen.lists.push(options);
      onList?.(options);
      const rest = Array.from({ length: keys }, (_, key) => key)
        .slice(Number(options.cursor ?? 0))
        .filter((key) => key % count === index);
      const page = rest.slice(0, Math.min(PAGE, options.limit ?? PAGE)).map(String);
      const cursor = page.length < rest.length ? `${Number(page.at(-1)) + 1}` : undefined;
      const quorum = { needed: 2, acked: 2, epoch: 1 };
      const sized = size !== undefined && { metadata: page.map(() => ({ size })) };
      return { ...sized, keys: page, folders: [], cursor, quorum };
    },
    countKeys: async ({ cursor }: ListOptions) => keys - Number(cursor),
    get: () => Promise.reject(new Error("only a deletion in call order reads keys")),
    async delete(key: string | Uint8Array, options: DeleteOptions): Promise<void> {
      await onDelete?.(Number(key), options);
      seen.deleted.push(Number(key));
    },
  };
  const now = (): number => seen.slept.reduce((sum, ms) => sum + ms, 0);
  const modules = { client, now, sleep: async (ms: number) => void seen.slept.push(ms) };
  const onProgress = (progress: DeletePrefixProgress): void => void seen.progress.push(progress);
  const run = (options: DeletePrefixOptions = {}, prefix = "p") =>
    deletePrefix(prefix, { onProgress, ...options }, modules);
  return { ...seen, modules, run };
}

function fail(error: KvError): never {
  throw error;
}

test.each<[unknown, object, string]>([
  ["", {}, "pass { all: true }"],
  [new Uint8Array(), { all: false }, "pass { all: true }"],
  ["", { start: "" }, "must not be empty"],
  [null, { all: true }, "a prefix must be a string"],
  ["p", { all: true }, "takes an empty prefix"],
  ["p", { dryRun: "true" }, "dryRun takes a boolean"],
  ["p", { dryrun: true }, "did you mean dryRun?"],
  ["", { start: "b", end: undefined }, "end must not be empty or undefined"],
  ["", { all: true, bucket: undefined }, "bucket must not be undefined"],
  ["", { start: "z", end: "a" }, "must not be after end"],
  ["p", { limit: 1 }, "no option 'limit'"],
  ["", { all: true, prefix: "p" }, "no option 'prefix'"],
])("the prefix %j with %j is rejected before any request", async (prefix, options, message) => {
  const { run, lists } = scripted();
  await expect(run(options, prefix as string)).rejects.toThrow(message);
  expect(lists).toEqual([]);
});

test.each([
  [{ r: 1, w: 1 }, 3],
  [{ r: 1, w: 2 }, 2],
  [{ r: 2, w: 3 }, 2],
  [{ mode: "strong" }, undefined],
])("a bucket with N=3 and %j is listed with r=%s", async (bucket, r) => {
  const { run, lists } = scripted({ bucket, keys: 1 });
  await run();
  expect(lists.map((list) => list.r)).toEqual([r]);
});

test("behind a proxy it lists all replicas, and a majority once that fails", async () => {
  const { run, lists } = scripted({
    bucket: new KvError("route-not-found", "not proxied"),
    onList: ({ r, cursor }) => r === "all" && cursor && fail(new KvError("read-unavailable", "")),
  });
  expect(await run()).toEqual({ deleted: 35, leasesKept: 0, degraded: true });
  // The first page, and the four segments that start together.
  expect(lists.map(({ r }) => r)).toEqual([...Array(5).fill("all"), ...Array(4).fill("quorum")]);
});

test("after the first page it deletes four segments at a time, and each key once", async () => {
  let [running, runningMax] = [0, 0];
  const { run, lists, deleted } = scripted({
    keys: 4_000,
    onDelete: async () => {
      runningMax = Math.max(runningMax, ++running);
      await nextTurn();
      running -= 1;
    },
  });
  expect(await run()).toMatchObject({ deleted: 4_000 });
  expect(deleted.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 4_000 }, (_, key) => key));
  expect(lists.filter(({ segment }) => segment === undefined)).toHaveLength(1);
  expect(runningMax).toBe(4 * PAGE);
});

/** 2,000 keys, which can all go in batches. `errorFor` fails one delete of a batch. */
async function runBatched(errorFor: (key: number) => KvError | undefined, script: Script = {}) {
  const sent = new Map<number, string | undefined>();
  const singles = new Map<number, DeleteOptions>();
  const onDelete = (key: number, options: DeleteOptions) => singles.set(key, options);
  const { modules } = scripted({ keys: 2_000, onDelete, ...script });
  const batch = async (operations: readonly BatchOperation[]): Promise<BatchResult[]> => {
    for (const each of operations)
      if (each.op === "delete") sent.set(Number(each.key), each.writeId);
    expect(operations[0]).toMatchObject({ op: "delete", bucket: "b", w: 3, durability: "sync" });
    return operations.map(({ key }) => {
      const error = errorFor(Number(key));
      return error === undefined ? ({ kind: "written" } as BatchResult) : { kind: "failed", error };
    });
  };
  const batches = { batch, mintWriteId: () => crypto.randomUUID() };
  const options = { bucket: "b", w: 3, durability: "sync" } as const;
  const result = await deletePrefix("p", options, { ...modules, batches });
  expect(result.deleted).toBe(2_000);
  return { sent, singles };
}

test("many keys of an lww bucket are deleted in explicit batches", async () => {
  const { sent, singles } = await runBatched(() => undefined);
  expect([singles.size, sent.size]).toEqual([0, 2_000]);
});

test.each<[string, Script]>([
  ["a siblings bucket", { bucket: { mode: "siblings" } }],
  ["a strong bucket", { bucket: { mode: "strong" } }],
])("%s gets no explicit batches", async (_, script) => {
  expect((await runBatched(() => undefined, script)).sent.size).toBe(0);
});

test.each([
  ["a delete is refused", () => new KvError("rate-limited", ""), false],
  ["a delete is in doubt", () => new KvError("write-unknown", ""), true],
  ["a proxy rejects the batch", () => fail(new KvError("route-not-found", "")), false],
  ["the batch is in doubt", () => fail(new KvError("write-unknown", "")), true],
])("if %s, ordinary deletes take over", async (_, error, isRetry) => {
  const { sent, singles } = await runBatched((key) => (key === 20 ? error() : undefined));
  expect(singles.get(20)).toMatchObject({ isRetry, writeId: isRetry ? sent.get(20) : undefined });
  expect(sent.size).toBeLessThan(300);
});

test("if a segment cannot be listed, it fails once no delete is running", async () => {
  let running = 0;
  const { run, deleted } = scripted({
    keys: 2_000,
    onList: ({ segment }) => segment?.index === 3 && fail(new KvError("read-unavailable", "")),
    onDelete: async () => {
      running += 1;
      await nextTurn();
      running -= 1;
    },
  });
  expect(await errorOf(run())).toMatchObject({ code: "read-unavailable", outcome: "unknown" });
  expect(running).toBe(0);
  expect(deleted.length).toBeLessThan(500);
});

test("if a page cannot be listed, the keys before it are deleted", async () => {
  const { run, deleted } = scripted({
    onList: ({ cursor }) => cursor !== undefined && fail(new KvError("read-unavailable", "")),
  });
  expect(await errorOf(run())).toMatchObject({ code: "read-unavailable", outcome: "unknown" });
  expect(deleted).toHaveLength(PAGE);
});

test("a key that cannot be deleted does not shield later keys, and the error has the totals", async () => {
  const refusal = new KvError("forbidden", "no", { writeId: "w" });
  const { run, deleted } = scripted({ onDelete: (key) => key === 0 && fail(refusal) });
  const error = await errorOf(run());
  expect(deleted).toHaveLength(34);
  expect(error.message).toBe("no (deletes: 34 acknowledged, 1 failed, 0 of unknown outcome)");
  expect([error.code, error.data]).toEqual(["forbidden", { outcome: "unknown" }]);
});

test.each([
  ["bucket-read-only", "not-applied", "failed"],
  ["write-unknown", "unknown", "unknown"],
] as const)("it gives up soon if every delete fails with %s", async (code, outcome, total) => {
  const { run, progress } = scripted({ keys: 9_000, onDelete: () => fail(new KvError(code, "")) });
  expect(await errorOf(run())).toMatchObject({ code, outcome });
  expect(progress.at(-1)?.[total]).toBeGreaterThanOrEqual(100);
  // Four segments each have a page in flight.
  expect(progress.at(-1)?.[total]).toBeLessThanOrEqual(100 + 4 * PAGE);
});

test("it waits out a rate limit, and resends a delete of unknown outcome under its write id", async () => {
  const sent: DeleteOptions[] = [];
  const data = { retryAfterMs: 70, outcome: "unknown", writeId: "w" } as const;
  const { run, lists, slept } = scripted({
    keys: 1,
    onList: () => lists.length === 1 && fail(new KvError("rate-limited", "")),
    onDelete: (_, options) =>
      sent.push(options) === 1 && fail(new KvError("rate-limited", "", data)),
  });
  expect(await run()).toMatchObject({ deleted: 1 });
  expect(slept).toEqual([1_000, 70]);
  expect(sent[1]).toMatchObject({ writeId: "w", isRetry: true });
});

test.each([
  new KvError("no-space", ""),
  new KvError("write-unknown", "n2 has no disk space", { writeId: "w" }),
])("it waits out a full disk for as long as some delete succeeds ($code)", async (error) => {
  // Each compaction takes 20 s, and makes room for ten deletes.
  const { run, modules, deleted } = scripted({
    onDelete: (key) => {
      if (key >= Math.floor(modules.now() / 20_000) * 10) fail(error);
    },
  });
  await run();
  expect(deleted).toHaveLength(35);
});

test("it deletes at most 1 MiB of a page's strong values at a time", async () => {
  let [running, most] = [0, 0];
  const onDelete = async (): Promise<void> => {
    most = Math.max(most, ++running);
    await nextTurn();
    running -= 1;
  };
  const { run } = scripted({ keys: 10, size: 300_000, bucket: { mode: "strong" }, onDelete });
  expect([(await run()).deleted, most]).toEqual([10, 3]);
});

test("it gives up on a disk that stays full for 30 s", async () => {
  const { run, modules } = scripted({
    keys: 10,
    onDelete: () => fail(new KvError("no-space", "")),
  });
  await expect(run()).rejects.toMatchObject({ code: "no-space", outcome: "not-applied" });
  expect(modules.now()).toBe(30_000);
});

test("an abort rejects with its reason, and counts the deletes in flight as unknown", async () => {
  const abort = new AbortController();
  const { run, progress } = scripted({
    onDelete: (key) => {
      if (key === 5) abort.abort(new Error("stop"));
      abort.signal.throwIfAborted();
    },
  });
  await expect(run({ signal: abort.signal })).rejects.toThrow("stop");
  expect(progress.at(-1)).toMatchObject({ deleted: 5, failed: 0, unknown: 5 });
});

test.each([
  ["lww", false],
  ["siblings", false],
  ["strong", true],
] as const)(
  "a dry run in mode %s deletes nothing, and lists all keys only to spare locks",
  async (mode, listsAll) => {
    const { run, deleted, lists, progress } = scripted({ bucket: { mode } });
    expect(await run({ dryRun: true })).toMatchObject({ deleted: 35 });
    expect([deleted, progress.at(-1)?.deleted, lists.length > 1]).toEqual([[], 35, listsAll]);
  },
);

test("includeLeases deletes a listed lease, but spares a key that becomes a lock after the listing", async () => {
  const guards = new Map<number, unknown>();
  const { modules, run } = scripted({
    bucket: { mode: "strong" },
    onDelete: (key, options) => guards.set(key, options[UNLESS_LEASE]),
  });
  modules.client.listPage = async () => ({
    keys: ["0", "1"],
    folders: [],
    metadata: [{ lease: true }, {}],
    cursor: undefined,
    quorum: { needed: 2, acked: 2, epoch: 1 },
  });
  await run({ includeLeases: true });
  expect(Object.fromEntries(guards)).toEqual({ 0: undefined, 1: true });
});
