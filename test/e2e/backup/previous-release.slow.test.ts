import { join } from "node:path";
import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { kvMain } from "../../support/build-of.ts";
import { previousRelease, needsPreviousReleases } from "../../support/previous-release/release.ts";
import { needsCommit } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { untilFinalised } from "./until-final.ts";

/** The commit of release 0.3.0, which has no change feed. */
const RELEASE_0_3_0 = "ff792800";

test.skipIf(!needsPreviousReleases())(
  "after an upgrade, an incremental backup builds on a full backup taken by the previous release",
  async () => {
    const folder = temporaryFolder();
    const [full, incremental] = [join(folder, "whole"), join(folder, "increment")];
    const previous = previousRelease();
    let { main } = previous;
    await using cluster = await startCluster({ nodes: 1, main: () => main });
    await using client = new KvClient({ endpoints: cluster.urls });
    await untilFinalised(cluster, client);
    await client.admin.putBucket("carts", { changes: "on" });
    for (const key of ["changed", "deleted", "kept"]) {
      await client.put(key, "before", { bucket: "carts" });
    }
    const endpoints = ["-e", cluster.urls.join()];
    const created = await kv(["backup", "create", full, ...endpoints], { command: previous.kv });
    expect(created.exitCode).toBe(0);

    // Upgrade the node to the current build.
    main = kvMain(undefined);
    await cluster.node("n1").restart();
    await cluster.recoverNodes();
    await client.put("changed", "after", { bucket: "carts" });
    await client.delete("deleted", { bucket: "carts" });
    const incrementalArgs = [
      "backup",
      "create",
      incremental,
      "--since",
      full,
      "-o",
      "json",
      ...endpoints,
    ];
    // `files` counts a backup and those that it builds on.
    expect(JSON.parse((await kv(incrementalArgs)).stdout.toString())).toMatchObject({ files: 2 });

    await using other = await startCluster({ nodes: 1 });
    await using restoredClient = new KvClient({ endpoints: other.urls });
    await untilFinalised(other, restoredClient);
    const restored = await kv(["backup", "restore", incremental, "-e", other.urls.join()]);
    expect(restored.exitCode).toBe(0);
    const readings = await Promise.all(
      ["changed", "deleted", "kept"].map((key) => restoredClient.get(key, { bucket: "carts" })),
    );
    expect(readings.map((it) => (it.kind === "value" ? it.text() : it.kind))).toEqual([
      "after",
      "absent",
      "before",
    ]);
  },
);

test.skipIf(!needsCommit(RELEASE_0_3_0))(
  "the current kv restores a backup into a 0.3.0 cluster, but refuses to back that cluster up",
  async () => {
    const folder = temporaryFolder();
    const file = join(folder, "backup");
    await using cluster = await startCluster({ nodes: 1 });
    await using client = new KvClient({ endpoints: cluster.urls });
    await untilFinalised(cluster, client);
    await client.admin.putBucket("carts", { changes: "on", ttlSeconds: 3_600 });
    await client.put("k", "v", { bucket: "carts" });
    const created = await kv(["backup", "create", file, "-e", cluster.urls.join()]);
    expect(created.exitCode).toBe(0);

    await using previous = await startCluster({
      nodes: 1,
      main: () => previousRelease(RELEASE_0_3_0).main,
    });
    const restored = await kv(["backup", "restore", file, "-e", previous.urls.join()]);
    expect(restored).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining("bucket 'carts' has no change feed in this cluster"),
    });
    await using restoredClient = new KvClient({ endpoints: previous.urls });
    expect(await restoredClient.get("k", { bucket: "carts" })).toMatchObject({ kind: "value" });
    expect(await restoredClient.bucket("carts")).toMatchObject({ ttlSeconds: 3_600 });
    const refused = await kv(["backup", "create", `${file}-2`, "-e", previous.urls.join()]);
    expect(refused).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining("the nodes run a release before 0.4.0"),
    });
  },
);
