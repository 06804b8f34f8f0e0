// A backup of a bucket that receives its writes from another site is only as new as the mirror's copy.
import { join } from "node:path";
import { expect, test } from "vitest";
import { Chain } from "../../../../src/cli/backup/chain.ts";
import { mirrorWarning } from "../../../../src/cli/backup/mirror-points.ts";
import type { MirrorStatus } from "../../../../src/core/mirror/status.ts";
import { mirrorStatusOf } from "../../../support/processes/cluster-status.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { backUpTo } from "./back-up.ts";
import { FakeBucket } from "./fake-bucket.ts";

const NOW_MS = 900_000;

function mirrorsWith(fields: Partial<MirrorStatus>): readonly MirrorStatus[] {
  return [mirrorStatusOf({ completeUpToMs: 60_000, clockOffsetMs: 0, ...fields })];
}

test.each<readonly [Partial<MirrorStatus>, number]>([
  [{}, 60_000],
  [{ role: "two-way" }, 60_000],
  [{ role: "source", state: "diverged" }, 60_000],
  [{ clockOffsetMs: 20_000 }, 40_000],
  [{ state: "diverged", completeUpToMs: null }, 0],
  [{ role: "source", state: "diverged", restoredSite: "local" }, 0],
  [{ role: "source" }, NOW_MS],
])("a backup of a mirror with the status %j is complete up to %i ms", async (fields, fromMs) => {
  const path = join(temporaryFolder(), "1.backup.gz");
  await backUpTo(path, [new FakeBucket("shop")], { atMs: NOW_MS, mirrors: mirrorsWith(fields) });
  await using chain = await Chain.open(path);
  const { from, buckets } = chain.last.manifest;
  expect(Date.parse(from)).toBe(fromMs);
  expect(mirrorWarning(buckets)?.includes("'shop'") ?? false).toBe(fromMs < NOW_MS);
});

test("kv backup ls shows the mirror's time for an increment that was taken later", async () => {
  const folder = temporaryFolder();
  const [buckets, mirrors] = [[new FakeBucket("shop")], mirrorsWith({})];
  const since = await backUpTo(join(folder, "1.backup.gz"), buckets, { atMs: NOW_MS, mirrors });
  await backUpTo(join(folder, "2.backup.gz"), buckets, { atMs: 2 * NOW_MS, mirrors, since });
  const { stdout } = await kv(["backup", "ls", folder]);
  expect(stdout.toString()).toMatch(/2\.backup\.gz\s+1970-01-01T00:01:00\.000Z \(mirror\)/);
});
