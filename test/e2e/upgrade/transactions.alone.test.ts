import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { kvMain } from "../../support/build-of.ts";
import { needsPreviousReleases, previousRelease } from "../../support/previous-release/release.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { kv } from "../../support/processes/shell.ts";
import { untilFinalised } from "../backup/until-final.ts";

const bucket = "shop";
const BUYERS = ["ada", "bob", "eve"];

test.skipIf(!needsPreviousReleases())(
  "no transaction fails or is seen in part while a cluster is upgraded, rolled back, upgraded again and finalised",
  async () => {
    const [previous, current] = [previousRelease().main, kvMain(undefined)];
    let main = previous;
    await using cluster = await startCluster({ nodes: 3, main: () => main });
    await using client = new KvClient({
      endpoints: cluster.urls,
      timeoutMs: 30_000,
      attemptsMax: 10,
    });
    await untilFinalised(cluster, client);
    await client.admin.putBucket(bucket, { mode: "strong" });
    await client.put("price", "1", { bucket });

    const load = { commits: 0, isRunning: true, failures: [] as unknown[] };
    const buy = async (buyer: string): Promise<void> => {
      while (load.isRunning) {
        await client.transact(async (tx) => {
          const [price, spent] = await Promise.all([
            tx.get("price", { bucket }),
            tx.get(buyer, { bucket }),
          ]);
          const by = Number(price.text());
          tx.put(buyer, String(Number(spent.text() ?? 0) + by), { bucket });
          tx.increment("revenue", { bucket, by });
        });
        load.commits += 1;
      }
    };
    const auditedRevenue = async (): Promise<number | undefined> => {
      const entries = await client.getAtomically(["revenue", ...BUYERS], { bucket });
      const [revenue, ...spent] = entries.map((entry) => Number(entry.text() ?? 0));
      expect(spent.reduce((sum, one) => sum + one)).toBe(revenue);
      return revenue;
    };
    const expectProgress = async (): Promise<void> => {
      const wanted = load.commits + 10;
      await waitFor("10 more commits", async () => load.commits >= wanted || load.failures[0]);
      expect(load.failures).toEqual([]);
      await auditedRevenue();
    };

    const buyers = BUYERS.map((buyer) =>
      buy(buyer).catch((error: unknown) => load.failures.push(error)),
    );
    try {
      for (main of [current, previous, current]) {
        for (const node of Object.values(cluster.nodes)) {
          await node.stop();
          await expectProgress();
          await cluster.recoverNodes();
          await expectProgress();
        }
      }
      await waitFor("the upgrade to be finalised", async () => {
        const { exitCode } = await kv(["upgrade", "finalise", "--yes", "-e", cluster.urls.join()]);
        return exitCode === 0 || undefined;
      });
      await expectProgress();
    } finally {
      load.isRunning = false;
      await Promise.all(buyers);
    }
    expect(load.failures).toEqual([]);
    expect(await auditedRevenue()).toBe(load.commits);
  },
);
