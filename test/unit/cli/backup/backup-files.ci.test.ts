// The backup file format. A chain is a full backup and the incremental backups that build on it.
// An incremental backup reads a bucket's change feed. `new FakeBucket(name, "off")` has none, so it is always copied in
// full. A bucket's `onPage` runs between the pages that the backup reads.
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import { BackupWriter } from "../../../../src/cli/backup/backup-writer.ts";
import { Chain } from "../../../../src/cli/backup/chain.ts";
import { LatestRows } from "../../../../src/cli/backup/latest-rows.ts";
import { FORMAT, type Manifest } from "../../../../src/cli/backup/manifest.ts";
import { verifyChain } from "../../../../src/cli/backup/verify.ts";
import { parseRow } from "../../../../src/cli/rows/row.ts";
import { openSink } from "../../../../src/cli/rows/sink.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { backUpTo } from "./back-up.ts";
import { FakeBucket, textIn } from "./fake-bucket.ts";
import { planBuckets } from "../../../../src/cli/backup/restore/restore-buckets.ts";
import { setProperties } from "../../../../src/cli/backup/restore/set-properties.ts";
import { KvError } from "../../../../src/core/errors.ts";

const SIGNAL = new AbortController().signal;
let folder = "";

beforeEach(() => {
  folder = temporaryFolder();
});

const backUp = (name: string, buckets: readonly FakeBucket[], since?: string) =>
  backUpTo(join(folder, name), buckets, { since });

/** What a restore would write: each key with its value, by bucket. */
async function restored(path: string, buckets: readonly string[]): Promise<readonly unknown[]> {
  await using chain = await Chain.open(path);
  const rows = new LatestRows(chain, buckets);
  await rows.prepare(SIGNAL);
  const found: unknown[] = [];
  for await (const entry of rows.entries()) {
    const { bucket, key, contents } = parseRow(entry.fields());
    found.push([bucket, textIn(key), textIn(contents[0]?.value ?? null)]);
  }
  return found;
}

function rowsOf(...buckets: readonly FakeBucket[]): readonly unknown[] {
  return buckets.flatMap(({ properties, stored }) =>
    [...stored].map(([key, value]) => [properties.name, key, value]),
  );
}

async function verifyBackup(path: string): Promise<void> {
  await using chain = await Chain.open(path);
  await verifyChain(chain, { signal: SIGNAL, onRead: () => undefined });
}

describe("a full backup with incremental backups", () => {
  test("restores the final state of each key exactly once, despite writes during the backups", async () => {
    // [key, value], where the value 0 is a delete.
    const op = fc.tuple(fc.integer({ min: 0, max: 11 }), fc.integer({ min: 0, max: 3 }));
    const runs = fc.array(
      fc.record({
        before: fc.array(op, { maxLength: 9 }),
        meanwhile: fc.array(op, { maxLength: 9 }),
      }),
      { minLength: 1, maxLength: 5 },
    );
    let runCount = 0;
    await fc.assert(
      fc.property(runs, async (backups) => {
        runCount += 1;
        const [withFeed, other] = [new FakeBucket("feed"), new FakeBucket("other", "off")];
        const apply = ([key, value]: readonly [number, number], to: FakeBucket): void =>
          value === 0 ? to.delete(`k${key}`) : to.put(`k${key}`, `v${value}`);
        let last: string | undefined;
        for (const [at, { before, meanwhile }] of backups.entries()) {
          for (const one of before) for (const to of [withFeed, other]) apply(one, to);
          const pendingWrites = [...meanwhile];
          withFeed.onPage = () => {
            for (const one of pendingWrites.splice(0, 2)) apply(one, withFeed);
          };
          last = await backUp(`${runCount}-${at}`, [withFeed, other], last);
        }
        const found = await restored(last ?? "", ["feed", "other"]);
        expect(found.map(String).toSorted()).toEqual(
          rowsOf(withFeed, other).map(String).toSorted(),
        );
      }),
      { seed: 7, numRuns: 25 },
    );
  });

  test("lists keys from enough replicas to see every acknowledged write (N=3 R=W=1)", async () => {
    const [majority, weak] = [
      new FakeBucket("usual"),
      new FakeBucket("weak", "off", { r: 1, w: 1 }),
    ];
    await backUp("one", [majority, weak]);
    // The listing needs R = N − W + 1.
    expect([majority.lastListR, weak.lastListR]).toEqual([2, 3]);
  });

  test("depends on earlier files only for incrementally copied buckets, and fails verification if one is missing or replaced", async () => {
    const [withFeed, other] = [new FakeBucket("feed"), new FakeBucket("other", "off")];
    for (const bucket of [withFeed, other]) bucket.put("a", "1");
    const first = await backUp("first", [withFeed, other]);
    withFeed.put("b", "2");
    const second = await backUp("second", [withFeed, other], first);
    await using chain = await Chain.open(second);
    expect(chain.files.map(({ path }) => path)).toEqual([first, second]);
    await using alone = await Chain.open(await backUp("third", [other], second));
    expect(alone.files).toHaveLength(1);
    await rm(first);
    await expect(verifyBackup(second)).rejects.toThrow(
      /second' has only what changed since .*first'.*no such file/,
    );
    await backUp("first", [withFeed, other]);
    await expect(verifyBackup(second)).rejects.toThrow("another backup has that name now");
  });
});

describe("a backup of changing buckets", () => {
  test("includes a bucket created during the backup, and omits one removed during it", async () => {
    const [first, gone, added] = [
      new FakeBucket("first"),
      new FakeBucket("gone"),
      new FakeBucket("added"),
    ];
    for (const bucket of [first, gone, added]) bucket.put("a", "1");
    const buckets = [first, gone];
    first.onPage = () => {
      buckets.splice(1, 1, added);
    };
    const path = await backUp("one", buckets);
    await using chain = await Chain.open(path);
    const names = chain.last.manifest.buckets.map(({ properties }) => properties.name);
    expect(names).toEqual(["first", "added"]);
    expect(await restored(path, names)).toEqual(rowsOf(first, added));
  });

  test("copies a recreated bucket in full, without its old keys", async () => {
    const [original, next] = [new FakeBucket("b"), new FakeBucket("b")];
    for (const key of ["a", "b", "c", "d"]) original.put(key, "old");
    const first = await backUp("first", [original]);
    next.put("b", "new");
    const second = await backUp("second", [next], first);
    next.put("c", "new");
    const third = await backUp("third", [next], second);
    await using chain = await Chain.open(third);
    expect(chain.files.map(({ path }) => path)).toEqual([second, third]);
    expect(await restored(third, ["b"])).toEqual(rowsOf(next));
  });

  test("falls back from an incremental to a full copy if the change feed cursor expires", async () => {
    const bucket = new FakeBucket("b");
    for (const key of ["a", "b", "c", "d"]) bucket.put(key, "old");
    const first = await backUp("first", [bucket]);
    for (const key of ["a", "b", "c", "d"]) bucket.put(key, "new");
    bucket.onPage = () => {
      // The feed has already reported "a". Now it is deleted, and its tombstone is garbage-collected.
      bucket.stored.delete("a");
      bucket.stored.set("b", "newest");
    };
    // The feed resumes at position 4 and a page has 3 changes, so the second page fails.
    bucket.cursorExpiresAt = 7;
    const second = await backUp("second", [bucket], first);
    await using chain = await Chain.open(second);
    expect(chain.files).toHaveLength(1);
    expect(await restored(second, ["b"])).toEqual([
      ["b", "b", "newest"],
      ["b", "c", "new"],
      ["b", "d", "new"],
    ]);
  });
});

test("a backup in format 1 can still be verified and restored", async () => {
  // Written by 0.4.0, while c was changed and d deleted.
  const path = join(import.meta.dirname, "format-1.backup.gz");
  await verifyBackup(path);
  expect(await restored(path, ["b"])).toEqual([
    ["b", "a", "1"],
    ["b", "b", "2"],
    ["b", "c", "changed"],
  ]);
});

describe("an unreadable backup", () => {
  test("is detected after a truncation or a bit flip at any offset", async () => {
    const bucket = new FakeBucket("b");
    for (let i = 0; i < 20; i++) bucket.put(`key-${i}`, `value ${i}`);
    const path = await backUp("whole", [bucket]);
    await verifyBackup(path);
    const bytes = await readFile(path);
    const corrupted = join(folder, "corrupted");
    for (let at = 0; at < bytes.length; at += 1) {
      const flipped = Buffer.from(bytes);
      flipped[at] = (flipped[at] ?? 0) ^ (1 << (at % 8));
      await writeFile(corrupted, flipped);
      await expect(verifyBackup(corrupted), `bit flipped at ${at}`).rejects.toThrow(
        /damaged|not a backup/,
      );
      await writeFile(corrupted, bytes.subarray(0, at));
      await expect(verifyBackup(corrupted), `truncated at ${at}`).rejects.toThrow(
        /damaged|not a backup/,
      );
    }
  });

  test("is rejected with the name of the release that wrote it, if its format is newer", async () => {
    const path = join(folder, "later");
    const sink = await openSink(path, process, { isNew: true });
    // The other manifest fields of a future release are unknown.
    const manifest = { format: FORMAT + 1, release: "9.0.0" } as Manifest;
    await new BackupWriter(sink).finish(manifest);
    await sink.commit();
    await expect(Chain.open(path)).rejects.toThrow("newer kv (9.0.0)");
  });
});

test("a restore warns if a new bucket gets N=1 in a larger cluster", async () => {
  const { properties } = new FakeBucket("carts", "off", { n: 1, r: 1, w: 1 });
  const admin = {
    buckets: async () => ({ buckets: [], removed: [] }),
    members: async () => ({ members: ["n1", "n2", "n3"] }),
  };
  const options = { nameOf: () => "copy", cluster: { clusterId: "c" } };
  const [plan] = await planBuckets(
    { admin } as never,
    [{ properties, isWhole: true, rows: 0 }],
    options as never,
  );
  expect(plan?.warning).toContain("kv bucket set copy --n 3");
});

test.for([
  { mode: "siblings", last: "member", n: 7 },
  { mode: "lww", last: "member", n: 8 },
  { mode: "lww", last: "joining", n: 7 },
  { mode: "lww", last: "leaving", n: 7 },
])("a $mode bucket with N=8 gets N=$n if the eighth node is $last", async ({ mode, last, n }) => {
  const { properties } = new FakeBucket("carts", "off", { mode, n: 8, r: 4, w: 4 });
  const members = [...Array.from({ length: 7 }, () => "member"), last].map((state) => ({ state }));
  const admin = {
    buckets: async () => ({ buckets: [], removed: [] }),
    members: async () => ({ members }),
  };
  const options = { nameOf: () => "copy", cluster: { clusterId: "c" } };
  const copies = [{ properties, isWhole: true, rows: 0 }];
  const [plan] = await planBuckets({ admin } as never, copies, options as never);
  expect([plan?.before?.n, plan?.differences.length]).toEqual([n, 8 - n]);
});

test("a restore sets the properties that the cluster accepts, and warns of each other one", async () => {
  const [stored, warnings] = [{}, [] as string[]];
  const putBucket = async (_: string, some: object): Promise<unknown> => {
    if ("partitionSegments" in some || "changes" in some)
      throw new KvError("bucket-property-invalid", "not yet");
    return Object.assign(stored, some);
  };
  const accepted = { mode: "lww", n: 3, r: 1, w: 3, ttlSeconds: 60 };
  const hasAll = await setProperties(
    { name: "b", settings: { ...accepted, partitionSegments: 2, changes: "on" } },
    { admin: { putBucket } } as never,
    { signal: new AbortController().signal, onWarning: async (text) => void warnings.push(text) },
  );
  expect([stored, hasAll]).toEqual([accepted, false]);
  expect(warnings).toEqual([
    "bucket 'b' has no partition keys in this cluster: not yet",
    "bucket 'b' has no change feed in this cluster: not yet",
  ]);
});
