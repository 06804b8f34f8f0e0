// The benchmark with gigabytes of data. `recordsOf(n)` is n MB, or 1,000 × n records.
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { loadOnce, withCopy } from "../../../bench/large/data-set.ts";
import { parseOptions } from "../../../bench/large/options.ts";
import { recordSession, recordsOf, verifyAll, writeAll } from "../../../bench/large/records.ts";
import { randomKeyIndexes } from "../../../bench/load/keys.ts";

test("the large-data benchmark writes each record once, and its verification detects a single wrong value", async () => {
  const stored = new Map<string, string>();
  const session = recordSession({
    get: (key) => Promise.resolve(stored.get(key)),
    put: (key, value) => Promise.resolve(stored.set(key, value)),
    close: () => Promise.resolve(),
  });
  const records = recordsOf(1);
  expect(await writeAll(session, records)).toMatchObject({ requests: 1_000 });
  await verifyAll(session, records);
  // The prefix changes only the value, so this overwrites the first record.
  await writeAll(session, { prefix: "other:", count: 1 });
  expect(stored.size).toBe(1_000);
  await expect(verifyAll(session, records)).rejects.toThrow("1 of 1000 records");
});

test("uniform key selection over 200,000 records picks more than half of them", () => {
  expect(new Set(randomKeyIndexes("uniform", recordsOf(200))).size).toBeGreaterThan(100_000);
});

test("a benchmark data set is reused only if it loaded completely, and changes to a copy do not affect it", async () => {
  const directory = await mkdtemp(join(tmpdir(), "large-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  // loadOnce runs its loader unless an earlier one succeeded. Here run 1 fails, run 2 loads, and run 3 is skipped.
  await expect(loadOnce(directory, () => Promise.reject(new Error("full")))).rejects.toThrow(
    "full",
  );
  await loadOnce(directory, () => Promise.resolve({ run: 2 }));
  for (const name of ["1.ldb", "2.log"]) await writeFile(join(directory, name), "loaded");
  await withCopy(directory, async (copy) => {
    await rm(join(copy, "1.ldb"));
    await writeFile(join(copy, "2.log"), "changed");
  });
  expect(await loadOnce(directory, () => Promise.resolve({ run: 3 }))).toEqual({ run: 2 });
  for (const name of ["1.ldb", "2.log"])
    expect(await readFile(join(directory, name), "utf8")).toBe("loaded");
});

test("the large-data benchmark skips stores that cannot run the chosen scenarios, and fails if none can", () => {
  // "before" is Quorate's previous release, and "current" is this build.
  expect(parseOptions(["--part", "join,upgrade"]).systems).toEqual(["before", "current"]);
  expect(() => parseOptions(["--part", "upgrade", "--only", "etcd"])).toThrow("needs before");
  expect(() => parseOptions(["--only", "redis"])).toThrow("not 'redis'");
});
