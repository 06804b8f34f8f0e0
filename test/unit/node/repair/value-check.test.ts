// Large values are stored separately from their record metadata. `ValueCheck` verifies their checksums
// in the background.

import { expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { valueKey } from "../../../../src/core/value-key.ts";
import { SEPARATED_BYTES_MIN } from "../../../../src/node/store/value-separation.ts";
import { ValueCheck } from "../../../../src/node/repair/value-check.ts";
import { addressOf, ReplicaBench, writeOf } from "../support.ts";

const HOUR_MS = 3_600_000;
const LARGE = "x".repeat(SEPARATED_BYTES_MIN);

/** Runs one pass of the value check. */
async function runCheck(bench: ReplicaBench): Promise<void> {
  const check = new ValueCheck({
    commits: bench.store.commits,
    storage: bench.store.storage,
    stored: bench.store.stored,
    clock: bench.time.clock(),
    telemetry: bench.telemetry,
  });
  check.start();
  await bench.time.advance(HOUR_MS + 1_000);
  await bench.time.settled(check.close());
}

test("quarantines a corrupt large value, and deletes values that no record refers to", async () => {
  const bench = await ReplicaBench.open();
  for (const name of ["rotten", "sound"]) bench.write(writeOf(name, LARGE));
  bench.write(writeOf("small", "v"));
  await bench.settle();
  const valueOf = (name: string) => bench.disk.get(valueKey(addressOf(name)));
  const corrupted = Uint8Array.from(valueOf("rotten") ?? []).fill(0, 500, 510);
  bench.disk.rot(valueKey(addressOf("rotten")), corrupted);
  for (const name of ["small", "none"]) {
    bench.disk.overwrite(valueKey(addressOf(name)), utf8("left over"));
  }
  await runCheck(bench);
  const keys = ["rotten", "sound", "small", "none"];
  expect(keys.map((name) => bench.store.quarantine.has(addressOf(name)))).toEqual([
    true,
    false,
    false,
    false,
  ]);
  expect(keys.map((name) => valueOf(name) !== undefined)).toEqual([true, true, false, false]);
  expect([bench.stored("sound"), bench.stored("small")]).toEqual([LARGE, "v"]);
});

test("quarantines a large value in an unreadable block, and the corrupt values next to it", async () => {
  const bench = await ReplicaBench.open();
  const keys = ["a", "b", "c", "d"];
  for (const name of keys) bench.write(writeOf(name, LARGE));
  await bench.settle();
  bench.disk.breakBlock(valueKey(addressOf("a")));
  for (const name of ["b", "c"]) {
    const corrupted = Uint8Array.from(bench.disk.get(valueKey(addressOf(name))) ?? []);
    bench.disk.rot(valueKey(addressOf(name)), corrupted.fill(0, 500, 510));
  }
  await runCheck(bench);
  expect(keys.map((name) => bench.store.quarantine.has(addressOf(name)))).toEqual([
    true,
    true,
    true,
    false,
  ]);
});

test("quarantines a large value whose storage key is corrupt", async () => {
  const bench = await ReplicaBench.open();
  for (const name of ["rotten", "sound"]) bench.write(writeOf(name, LARGE));
  await bench.settle();
  const key = valueKey(addressOf("rotten"));
  const corrupted = Uint8Array.from(key).fill(1, -1);
  const writes = [
    { key, value: undefined },
    { key: corrupted, value: bench.disk.get(key) },
  ];
  await bench.store.storage.batch(writes, { sync: true });
  await runCheck(bench);
  const found = ["rotten", "sound"].map((name) => bench.store.quarantine.has(addressOf(name)));
  expect(found).toEqual([true, false]);
});

test("a rewrite leaves a corrupt record on disk, so the key does not look absent after a restart", async () => {
  const bench = await ReplicaBench.open();
  bench.write(writeOf("k", "v"));
  await bench.settle();
  bench.corruptRecord("k");
  const rewritten = bench.store.commits.maintain({ kind: "rewrite", key: addressOf("k") });
  await bench.settle();
  expect(await rewritten).toEqual({ kind: "refused", reason: "damaged-record" });
  expect(bench.stored("k")).toBe("checksum");
});
