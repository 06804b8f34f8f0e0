import { join } from "node:path";
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { peerAddressOf, startCluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/real-kv.ts";

test("a replacement whose --peers names only itself accepts no write, and joins as kv status advises", async () => {
  await using cluster = await startCluster({
    nodes: 3,
    nodeOptions: { requestTimeoutMaxMs: "2000" },
  });
  const n3 = cluster.node("n3");
  const status = () => kv(["status", "-e", cluster.urls.join()]);
  const key = `${n3.url}/v1/kv/default/k`;
  await eventually(async () =>
    expect((await fetch(key, { method: "PUT", body: "v" })).status).toBe(204),
  );
  const alone = `n3=${await peerAddressOf(n3)}`;
  await n3.stop();

  n3.start({ flags: ["--data", join(cluster.folder, "alone"), "--peers", alone] });
  await eventually(async () => expect((await fetch(`${n3.url}/readyz`)).status).toBe(503));
  const refusal = await fetch(key, { method: "PUT", body: "lost" });
  expect(await refusal.json()).toMatchObject({ reason: "peers-outdated", outcome: "not-applied" });

  const advice = (await status()).stdout.toString().replaceAll(/\s+/g, " ");
  const [, peers = ""] = /a new --data directory and --peers (\S+)/.exec(advice) ?? [];
  expect(peers, advice).toContain(alone);
  await n3.restart({ flags: ["--data", join(cluster.folder, "joined"), "--peers", peers] });
  await eventually(async () => expect(await status()).toMatchObject({ exitCode: 0 }));
  expect(await (await fetch(`${key}?r=all`)).text()).toBe("v");
});
