import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { kvMain } from "../../support/build-of.ts";
import { needsPreviousReleases, previousRelease } from "../../support/previous-release/release.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";
import { untilFinalised } from "../backup/until-final.ts";

test.skipIf(!needsPreviousReleases())(
  "until an upgrade is finalised, an import of permanent values fails only if their bucket has a default TTL",
  async () => {
    let { main } = previousRelease();
    await using cluster = await startCluster({ nodes: 1, main: () => main });
    await using client = new KvClient({ endpoints: cluster.urls });
    await untilFinalised(cluster, client);
    await client.admin.putBucket("plain", { mode: "strong" });
    await client.admin.putBucket("expiring", { mode: "strong", ttlSeconds: 60 });
    const stdin = ["a", "b", "c"]
      .map((key) => `{"key":"${key}","value":"v","ttl":null}\n`)
      .join("");
    const importInto = (bucket: string) =>
      kv(["import", "-", "-b", bucket, "-e", cluster.urls.join()], { stdin });
    const check = async (refusal: string): Promise<void> => {
      expect(await importInto("plain")).toMatchObject({ exitCode: 0 });
      expect(await client.get("c", { bucket: "plain" })).toMatchObject({ kind: "value" });
      const refused = await importInto("expiring");
      expect(refused).toMatchObject({ exitCode: 4, stderr: expect.stringContaining(refusal) });
      expect(await client.get("a", { bucket: "expiring" })).toMatchObject({ kind: "absent" });
    };
    await check("has a default TTL of 60 s, which a node of 0.11.0 cannot override");

    main = kvMain(undefined);
    await cluster.node("n1").restart();
    await cluster.recoverNodes();
    await check("until the upgrade to 0.12.0 is finalised");
    const transaction = client
      .transaction()
      .put("a", "v", { bucket: "expiring", ttlSeconds: null });
    await expect(transaction.commit()).rejects.toMatchObject({ code: "upgrade-incomplete" });
  },
);
