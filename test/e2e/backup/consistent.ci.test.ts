import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { FakeNode } from "../../support/fakes/fake-node.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { kv, waitFor } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { forwardRequest } from "./hanging-proxy.ts";
import { untilFinalised } from "./until-final.ts";

const BUCKETS = ["checking", "savings"] as const;
const ACCOUNTS = ["a", "b", "c", "d", "e"];

test.for([
  { kind: "consistent", changes: "on", flags: ["--consistent"] },
  { kind: "default", changes: "off", flags: [] },
] as const)(
  "a $kind backup of three nodes, taken during transfers, restores to the exact total",
  async ({ kind, changes, flags }) => {
    await using source = await startCluster({ nodes: 3 });
    await using client = new KvClient({ endpoints: source.urls, timeoutMs: 30_000 });
    await untilFinalised(source, client);
    for (const name of BUCKETS) await client.admin.putBucket(name, { mode: "strong", changes });
    const load = { transfers: 0, isStopped: false };
    const clients = ACCOUNTS.map(async (from) => {
      while (!load.isStopped) {
        const by = (load.transfers += 1);
        await client
          .transaction()
          .increment(from, { bucket: "checking", by: -by })
          .increment(ACCOUNTS[by % ACCOUNTS.length] ?? "", { bucket: "savings", by })
          .commit();
      }
    });
    await waitFor("some transfers", async () => load.transfers > 30 || undefined);
    const folder = temporaryFolder();
    await using proxy = await FakeNode.open((request) =>
      forwardRequest(request, source.urls[0] ?? ""),
    );
    const created = await kv(["backup", "create", folder, ...flags, "-e", proxy.url]);
    load.isStopped = true;
    await Promise.all(clients);
    // No pause outlasts the request that began it.
    expect(proxy.requests.map(({ method, path }) => `${method} ${path}`)).not.toContain(
      "POST /v1/pause",
    );
    expect(created.stderr).toMatch(
      kind === "default"
        ? /whole transactions only/
        : /whole transactions only.*copied as usual: 'default'/,
    );

    await using target = await startCluster({ nodes: 1 });
    const restored = await kv(["backup", "restore", folder, "-e", target.urls.join()]);
    expect(restored.stderr).toContain(kind === "default" ? "restoring" : "whole transactions only");
    await using reader = new KvClient({ endpoints: target.urls, timeoutMs: 30_000 });
    const keys = BUCKETS.flatMap((bucket) => ACCOUNTS.map((key) => ({ bucket, key })));
    const balances = (await reader.getAtomically(keys)).map((entry) => Number(entry.text() ?? 0));
    expect(balances.some((balance) => balance > 0)).toBe(true);
    expect(balances.reduce((sum, balance) => sum + balance)).toBe(0);
  },
);
