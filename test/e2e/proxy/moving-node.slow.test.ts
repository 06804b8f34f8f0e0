// Three real nodes behind the real proxy, which finds them through a real DNS server.
import { expect, onTestFinished, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { needs } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { startDnsServer } from "../../support/proxy/dns-server.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { hasOldNginx } from "../../support/proxy/proxy-programs.ts";
import { needsOwnHostsFile, startProxy } from "../../support/proxy/proxy.ts";

const OTHERS = "127.0.0.1 n1.test\n127.0.0.1 n2.test\n";

describeEachProxy("a node with a host name", (program) => {
  test.skipIf(!needs("dnsmasq") || !needsOwnHostsFile())(
    "is absent at the start, returns and moves, and no write of the default client fails",
    async () => {
      await using cluster = await startCluster({ nodes: 3 });
      const n3 = cluster.node("n3");
      await n3.stop();
      const dns = await startDnsServer(OTHERS);
      const proxy = await startProxy(program, {
        upstreams: cluster.urls.map((url, at) => `n${at + 1}.test:${new URL(url).port}`),
        resolvers: [dns.address],
        isOldNginx: await hasOldNginx(),
        hostsFile: "",
      });
      onTestFinished(() => proxy.stop());

      await using client = new KvClient({ endpoints: proxy.url });
      const [written, failures]: [string[], string[]] = [[], []];
      let isStopped = false;
      const writers = Array.from({ length: 4 }, async (_, writer) => {
        for (let nth = 0; ; nth += 1) {
          if (isStopped) return;
          const key = `${writer}-${nth}`;
          await client.put(key, key).then(
            () => written.push(key),
            (error: unknown) => failures.push(String(error)),
          );
        }
      });
      const stopWriters = async (): Promise<void> => {
        isStopped = true;
        await Promise.all(writers);
      };
      onTestFinished(stopWriters);
      await waitFor("writes without n3", () => Promise.resolve(written.length > 200 || undefined));

      for (const host of ["127.0.0.3", "127.0.0.4"]) {
        await n3.kill();
        await dns.serve(OTHERS);
        const address = `${host}:${new URL(n3.url).port}`;
        n3.start({ listen: address });
        await dns.serve(`${OTHERS}${host} n3.test`);
        await waitFor(`n3 to coordinate writes at ${address}`, () => hasCoordinatedWrites(address));
      }
      await stopWriters();

      console.log(`${program.name}: ${written.length} writes, ${failures.length} failed`);
      expect(failures).toEqual([]);
      const stored = new Set<string>();
      await using direct = new KvClient({ endpoints: cluster.node("n1").url, timeoutMs: 60_000 });
      for await (const key of direct.listKeys()) stored.add(String(key));
      expect(written.filter((key) => !stored.has(key))).toEqual([]);
    },
  );
});

async function hasCoordinatedWrites(address: string): Promise<true | undefined> {
  const metrics = await fetch(`http://${address}/metrics`).then(
    (response) => response.text(),
    () => "",
  );
  return /^kv_requests_total\{.*op="write".*result="ok".*\} [1-9]/m.test(metrics) || undefined;
}
