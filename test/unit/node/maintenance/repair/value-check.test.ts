// Large values are stored separately from their record metadata. `ValueCheck` verifies their checksums
// in the background.

import { expect, test } from "vitest";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { valueKey } from "../../../../../src/core/value-key.ts";
import { SEPARATED_BYTES_MIN } from "../../../../../src/node/replica/store/values/value-separation.ts";
import { ValueCheck } from "../../../../../src/node/maintenance/repair/value-check.ts";
import { storageKeyOf, ReplicaHarness, writeOf } from "../../support.ts";

/** The first check begins an hour after the start. */
const FIRST_CHECK_MS = 3_600_000;
const LARGE = "x".repeat(SEPARATED_BYTES_MIN);

/** Runs one pass of the value check. */
async function runCheck(harness: ReplicaHarness): Promise<void> {
  const check = new ValueCheck({
    commits: harness.store.commits,
    storage: harness.store.storage,
    stored: harness.store.stored,
    clock: harness.time.clock(),
    telemetry: harness.telemetry,
  });
  check.start();
  await harness.time.advance(FIRST_CHECK_MS + 1_000);
  await harness.time.settled(check.close());
}

test("the background checksum scan quarantines a corrupt large value, and deletes orphaned values", async () => {
  const harness = await ReplicaHarness.open();
  for (const name of ["corrupt", "intact"]) harness.write(writeOf(name, LARGE));
  harness.write(writeOf("small", "v"));
  await harness.settle();
  const valueOf = (name: string) => harness.disk.get(valueKey(storageKeyOf(name)));
  // Zeroes 10 bytes inside the value.
  const corrupted = Uint8Array.from(valueOf("corrupt") ?? []).fill(0, 500, 510);
  harness.disk.rot(valueKey(storageKeyOf("corrupt")), corrupted);
  // Orphans: the record of "small" holds its value inline, and "none" has no record.
  for (const name of ["small", "none"]) {
    harness.disk.overwrite(valueKey(storageKeyOf(name)), utf8("orphaned"));
  }
  await runCheck(harness);
  const keys = ["corrupt", "intact", "small", "none"];
  expect(keys.map((name) => harness.store.quarantine.has(storageKeyOf(name)))).toEqual([
    true,
    false,
    false,
    false,
  ]);
  expect(keys.map((name) => valueOf(name) !== undefined)).toEqual([true, true, false, false]);
  expect([harness.stored("intact"), harness.stored("small")]).toEqual([LARGE, "v"]);
});

test("the background checksum scan quarantines a value in an unreadable block, and still finds other corrupt values", async () => {
  const harness = await ReplicaHarness.open();
  const keys = ["a", "b", "c", "d"];
  for (const name of keys) harness.write(writeOf(name, LARGE));
  await harness.settle();
  harness.disk.breakBlock(valueKey(storageKeyOf("a")));
  for (const name of ["b", "c"]) {
    const corrupted = Uint8Array.from(harness.disk.get(valueKey(storageKeyOf(name))) ?? []);
    harness.disk.rot(valueKey(storageKeyOf(name)), corrupted.fill(0, 500, 510));
  }
  await runCheck(harness);
  expect(keys.map((name) => harness.store.quarantine.has(storageKeyOf(name)))).toEqual([
    true,
    true,
    true,
    false,
  ]);
});

test("the background checksum scan quarantines a large value whose storage key is corrupt", async () => {
  const harness = await ReplicaHarness.open();
  for (const name of ["corrupt", "intact"]) harness.write(writeOf(name, LARGE));
  await harness.settle();
  const key = valueKey(storageKeyOf("corrupt"));
  // Changes the last byte of the key.
  const corrupted = Uint8Array.from(key).fill(1, -1);
  const writes = [
    { key, value: undefined },
    { key: corrupted, value: harness.disk.get(key) },
  ];
  await harness.store.storage.batch(writes, { sync: true });
  await runCheck(harness);
  const found = ["corrupt", "intact"].map((name) =>
    harness.store.quarantine.has(storageKeyOf(name)),
  );
  expect(found).toEqual([true, false]);
});

test("a background rewrite does not delete a corrupt record, which would make its key look absent", async () => {
  const harness = await ReplicaHarness.open();
  harness.write(writeOf("k", "v"));
  await harness.settle();
  harness.corruptRecord("k");
  const rewritten = harness.store.commits.maintain({ kind: "rewrite", key: storageKeyOf("k") });
  await harness.settle();
  expect(await rewritten).toEqual({ kind: "refused", reason: "damaged-record" });
  // The record is still on disk, and still fails its checksum.
  expect(harness.stored("k")).toBe("checksum");
});
