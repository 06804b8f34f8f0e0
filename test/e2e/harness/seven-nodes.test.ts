import { expect, test } from "vitest";
import { peerAddressOf, startCluster } from "../../support/processes/cluster.ts";
import { kv, waitFor } from "../../support/processes/real-kv.ts";
import { metricsOf } from "../../support/processes/scrape.ts";

test.for(["register", "cas"])(
  "kv test run finds no consistency violation in the %s workload while an eighth node joins seven",
  async (workload) => {
    await using cluster = await startCluster({ nodes: 7, joiners: 1 });
    const options = { env: { KV_ENDPOINTS: cluster.urls.join() }, cwd: cluster.folder };
    const joiner = cluster.node("n8");
    joiner.start();
    const address = await peerAddressOf(joiner);
    const running = kv(["test", "run", "--workload", workload, "--time", "45"], options);
    await waitFor("the clients to start", async () =>
      (await metricsOf(cluster.node("n1").url))
        .get("kv_requests_total")
        ?.find((count) => count > 10),
    );
    const joining = kv(["member", "add", `n8=${address}`, "--wait"], options);
    const first = await Promise.race([joining.then(() => "join"), running.then(() => "run")]);
    const [joined, result] = [await joining, await running];
    console.info(`the ${first} ended first\n${String(result.stdout)}`);
    expect(joined.exitCode, joined.stderr).toBe(0);
    expect(result.exitCode, result.stderr).toBe(0);
  },
);
