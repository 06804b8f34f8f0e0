import { expect, test } from "vitest";
import { peerAddressOf, startCluster } from "../../support/processes/cluster.ts";
import { kv, waitFor } from "../../support/processes/real-kv.ts";
import { metricsOf } from "../../support/processes/scrape.ts";

const CLIENT_SECONDS = 60;

test.for(["register", "cas"])(
  "kv test run finds no consistency violation in the %s workload while an eighth node joins seven",
  async (workload) => {
    await using cluster = await startCluster({ nodes: 7, joiners: 1 });
    const options = { env: { KV_ENDPOINTS: cluster.urls.join() }, cwd: cluster.folder };
    const joiner = cluster.node("n8");
    joiner.start();
    const address = await peerAddressOf(joiner);
    const startedMs = performance.now();
    const running = kv(
      ["test", "run", "--workload", workload, "--time", `${CLIENT_SECONDS}`],
      options,
    );
    await waitFor("the clients to start", async () =>
      (await metricsOf(cluster.node("n1").url))
        .get("kv_requests_total")
        ?.find((count) => count > 10),
    );
    const joined = await kv(["member", "add", `n8=${address}`, "--wait"], options);
    const joinedAfterMs = performance.now() - startedMs;
    const result = await running;
    console.info(`the join ended after ${joinedAfterMs.toFixed()} ms\n${String(result.stdout)}`);
    expect(joined.exitCode, joined.stderr).toBe(0);
    // Otherwise the history would miss the switch to the new layout.
    expect(joinedAfterMs, "the clients must outlast the join").toBeLessThan(CLIENT_SECONDS * 1_000);
    expect(result.exitCode, result.stderr).toBe(0);
  },
);
