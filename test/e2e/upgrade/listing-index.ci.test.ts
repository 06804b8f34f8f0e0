import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { kvMain } from "../../support/build-of.ts";
import { needsPreviousReleases, previousRelease } from "../../support/previous-release/release.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { untilFinalised } from "../backup/until-final.ts";

const MODES = ["lww", "siblings", "strong"] as const;
const KEYS_PER_STEP = 30;

// One node, so that no other replica can make up for a wrong index.
test.skipIf(!needsPreviousReleases())(
  "listings are complete after an upgrade, a rollback with further writes and deletes, and a second upgrade",
  async () => {
    const [previous, current] = [previousRelease().main, kvMain(undefined)];
    let main = previous;
    await using cluster = await startCluster({ nodes: 1, main: () => main });
    await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
    await untilFinalised(cluster, client);
    for (const mode of MODES)
      await client.admin.putBucket(mode, {
        mode,
        ...(mode === "siblings" && { blindWrites: "overwrite" }),
      });
    const node = cluster.node("n1");

    const live = new Set<string>();
    /** Adds keys between the existing ones, and deletes a third of those. */
    const change = async (step: number): Promise<void> => {
      const deleted = [...live].filter((_, at) => at % 3 === 0);
      const added = Array.from({ length: KEYS_PER_STEP }, (_, at) => `key/${at}/${step}`);
      for (const bucket of MODES) {
        await Promise.all(added.map((key) => client.put(key, "value", { bucket })));
        await Promise.all(deleted.map((key) => client.delete(key, { bucket })));
      }
      for (const key of added) live.add(key);
      for (const key of deleted) live.delete(key);
    };
    const expectListings = async (): Promise<void> => {
      for (const bucket of MODES)
        expect((await client.listPage({ bucket })).keys).toEqual([...live].toSorted());
    };
    const untilIndexed = (): Promise<true> =>
      waitFor("the listing index to be complete", async () => {
        const metrics = await (await fetch(`${node.url}/metrics`)).text();
        return /^kv_listing_index_complete(\{.*\})? 1$/m.test(metrics) || undefined;
      });

    await change(0);
    for (const [step, release] of [current, previous, current].entries()) {
      // The previous release gets no chance to record that it has run.
      await (main === previous ? node.kill() : node.stop());
      main = release;
      await cluster.recoverNodes();
      await expectListings();
      await untilIndexed();
      await change(step + 1);
      await expectListings();
    }
  },
);
