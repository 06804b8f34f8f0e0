import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { kvMain } from "../../support/build-of.ts";
import {
  needsPreviousReleases,
  previousRelease,
  RELEASE_0_8_0,
} from "../../support/previous-release/release.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { kv } from "../../support/processes/shell.ts";
import { untilFinalised } from "../backup/until-final.ts";

const bucket = "holds";
const kept = { bucket, keepTtl: true };

test.skipIf(!needsPreviousReleases())(
  "update keeps a TTL throughout an upgrade, and other writes take keepTtl once it is finalised",
  async () => {
    let main = previousRelease(RELEASE_0_8_0).main;
    await using cluster = await startCluster({ nodes: 1, main: () => main });
    await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
    await untilFinalised(cluster, client);
    await client.admin.putBucket(bucket, { mode: "strong" });
    await client.put("k", "1", { bucket, ttlSeconds: 3_600 });
    const expiry = async (): Promise<number> => {
      const reading = await client.get("k", { bucket });
      return reading.kind === "value" ? Date.parse(reading.expiresAt ?? "") : NaN;
    };
    const expectOnlyUpdate = async (code: string): Promise<void> => {
      const before = await expiry();
      // The node rejects the first put before it has read so large a body.
      for (const bytes of [1_000_000, 1_000_000, 1])
        await client.update("k", () => "x".repeat(bytes), kept);
      expect(Math.abs((await expiry()) - before)).toBeLessThan(60_000);
      await expect(client.put("k", "2", kept)).rejects.toMatchObject({ code });
      await expect(client.transaction().put("k", "2", kept).commit()).rejects.toMatchObject({
        code,
      });
      expect(await client.batch([{ op: "put", key: "k", value: "2", ...kept }])).toMatchObject([
        { error: { code } },
      ]);
    };

    await expectOnlyUpdate("parameter-invalid");
    main = kvMain(undefined);
    for (const node of Object.values(cluster.nodes)) await node.stop();
    await cluster.recoverNodes();
    await expectOnlyUpdate("upgrade-incomplete");

    const endpoints = ["-e", cluster.urls.join()];
    await waitFor("the upgrade to be finalised", async () => {
      const { exitCode } = await kv(["upgrade", "finalise", "--yes", ...endpoints]);
      return exitCode === 0 || undefined;
    });
    const before = await expiry();
    expect(await kv(["put", "k", "2", "-b", bucket, "--keep-ttl", ...endpoints])).toMatchObject({
      exitCode: 0,
    });
    expect((await expiry()) - before).toBe(0);
  },
  120_000,
);
