import { join } from "node:path";
import { expect, test } from "vitest";
import type { ClusterStatus } from "../../../src/client/client.ts";
import { eventually } from "../../support/eventually.ts";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import { peerAddressOf, startCluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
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

test("the first member's new address is recorded, and a coordinator-only node refuses its old disk", async () => {
  await using cluster = await startCluster({ nodes: 3, coordinators: 1 });
  const [n1, n2, c1] = [cluster.node("n1"), cluster.node("n2"), cluster.node("c1")];
  await eventually(async () => expect((await statusOf(n1)).upgrade?.final).toBeTruthy());
  const address = `127.0.0.1:${(await freePorts(1)).join()}`;
  const others = (await statusOf(n2)).members.slice(1).map((it) => `${it.id}=${it.peerAddress}`);
  const peers = [`n1=${address}`, ...others].join();
  await n1.restart({
    flags: ["--data", join(cluster.folder, "new"), "--peer-listen", address, "--peers", peers],
  });
  await eventually(async () => expect((await statusOf(n2)).members[0]?.peerAddress).toBe(address));

  await n1.stop();
  n1.start();
  c1.start();
  await eventually(async () =>
    expect((await statusOf(c1)).members[0]?.reason).toContain(`replaced by the node at ${address}`),
  );
});

test("an old machine whose address leads to its replacement accepts no write while that is down", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  const [n1, n3] = [cluster.node("n1"), cluster.node("n3")];
  const versionAt = async (node: ClusterNode): Promise<number> =>
    (await statusOf(node)).documentVersion;
  // The first voters take two versions, and so does a new directory's vote.
  await eventually(async () => expect(await versionAt(n3)).toBe(3));
  await n3.restart({ flags: ["--data", join(cluster.folder, "new")] });
  await eventually(async () => expect(await versionAt(n1)).toBe(5));
  await n3.stop();

  n3.start({ flags: ["--peer-listen", "127.0.0.1:0"] });
  await eventually(async () => expect(await versionAt(n3)).toBe(5));
  for (const w of [1, 2, 1, 2]) {
    const put = await fetch(`${n3.url}/v1/kv/default/k?w=${w}`, { method: "PUT", body: "v" });
    expect(await put.json()).toMatchObject({ status: 503, outcome: "not-applied" });
  }
  expect(await versionAt(n1)).toBe(5);
});

async function statusOf({ url }: ClusterNode): Promise<ClusterStatus> {
  return (await (await fetch(`${url}/v1/cluster`)).json()) as ClusterStatus;
}
