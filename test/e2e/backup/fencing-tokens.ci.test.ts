// Fencing tokens are timestamps. After a restore they must still grow, so the new cluster's clocks must have passed the
// tokens of the old one. --token-floor sets the token that they must pass.
// Exit codes of kv: 4 = conflict.
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { timestampOfMs } from "../../../src/core/hlc.ts";
import { needs } from "../../support/needs.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { untilFinalised } from "./until-final.ts";
import { faketime } from "../../support/processes/faketime.ts";

const HOUR_AHEAD = faketime("-f", "+1h");
const bucket = "locks";

/** Acquires and releases a lock, which is therefore in no backup. */
async function nextToken(cluster: Cluster): Promise<number> {
  await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
  await untilFinalised(cluster, client);
  await client.admin.putBucket(bucket, { mode: "strong" });
  const { fencingToken = 0 } = await client.put("lock", "", { bucket, ifAbsent: true, wait: true });
  await client.delete("lock", { bucket });
  return fencingToken;
}

function backup(cluster: Cluster, ...argv: readonly string[]): ReturnType<typeof kv> {
  return kv(["backup", ...argv, "-e", cluster.urls.join()]);
}

describe.skipIf(!needs("faketime"))("fencing tokens across a restore", () => {
  test("a restore waits until the clocks pass --token-floor, so that new tokens are higher", async () => {
    const file = join(temporaryFolder(), "backup");
    await using oldCluster = await startCluster({ nodes: 1 });
    await using newCluster = await startCluster({ nodes: 1 });
    await nextToken(oldCluster);
    await backup(oldCluster, "create", file);
    const issuedLater = await nextToken(oldCluster);
    const tokenFloor = Math.max(issuedLater, timestampOfMs(Date.now() + 3_000));
    expect(
      (await backup(newCluster, "restore", file, "--token-floor", String(tokenFloor))).exitCode,
    ).toBe(0);
    expect(await nextToken(newCluster)).toBeGreaterThan(tokenFloor);
  });

  test("a restore is rejected while the new cluster's clocks are an hour behind the backup's tokens", async () => {
    const file = join(temporaryFolder(), "backup");
    const data = join(temporaryFolder(), "data");
    await using oldClusterAhead = await startCluster({
      nodes: 1,
      data: () => data,
      wrap: () => HOUR_AHEAD,
    });
    const token = await nextToken(oldClusterAhead);
    await oldClusterAhead.stop();
    // The wall clock is correct again; only the HLC is still ahead.
    await using corrected = await startCluster({ nodes: 1, data: () => data });
    await backup(corrected, "create", file);
    expect((await backup(corrected, "restore", file)).exitCode).toBe(0);

    // A new cluster with a correct clock is about 3,600 s behind, and restores nothing.
    await using newCluster = await startCluster({ nodes: 1 });
    const refused = await backup(newCluster, "restore", file);
    expect(refused.exitCode).toBe(4);
    expect(refused.stderr).toMatch(/clocks are 3\d{3} s behind the fencing token/);
    expect((await fetch(`${newCluster.urls[0]}/v1/buckets/${bucket}`)).status).toBe(404);
    // A floor of 0 overrides the check.
    expect((await backup(newCluster, "restore", file, "--token-floor", "0")).exitCode).toBe(0);

    // A cluster whose clock is equally far ahead needs no override.
    await using newClusterAhead = await startCluster({ nodes: 1, wrap: () => HOUR_AHEAD });
    const restored = await backup(newClusterAhead, "restore", file);
    expect(restored.exitCode).toBe(0);
    expect(restored.stderr).toContain("s ahead of the machine that took the backup");
    expect(await nextToken(newClusterAhead)).toBeGreaterThan(token);
  });
});
