// The test connects over TLS to a real nginx or HAProxy, which connects over mutual TLS to one real node. The kernel
// accepts TCP connections for a paused node, but the TLS handshake stalls. With TLS, the proxy therefore needs a longer
// connect timeout than its usual 500 ms.
import { readFile } from "node:fs/promises";
import { once } from "node:events";
import { createServer as createHttpsServer } from "node:https";
import { createServer, type AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent, getGlobalDispatcher, setGlobalDispatcher } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { startProxy } from "../../support/proxy/proxy.ts";
import { HAPROXY, NGINX } from "../../support/proxy/proxy-programs.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { writePemBundle, NODE_NAMES } from "../../support/proxy/proxy-tls.ts";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { send } from "../../support/http/raw-http.ts";

/** Outlasts two attempts at the usual connect timeout (2 × 500 ms), but not the read timeout (2,500 ms). */
const STALL_MS = 1_800;

describeEachProxy("TLS to clients and to the nodes", (program) => {
  test.skipIf(!needs("openssl"))(
    "requests succeed if a node's handshake is slow, but get 502 if its certificate has the wrong name",
    async () => {
      const testCa = CertificateAuthority.create(temporaryFolder(), "authority");
      const proxyFiles = { ca: testCa.ca, ...testCa.issue("DNS:proxy,IP:127.0.0.1") };
      // Make fetch trust the CA. It borrows the proxy's certificate, because the node requires one from every client.
      const originalDispatcher = getGlobalDispatcher();
      const [ca, cert, key] = await Promise.all(
        [proxyFiles.ca, proxyFiles.cert, proxyFiles.key].map((file) => readFile(file, "utf8")),
      );
      setGlobalDispatcher(new Agent({ connect: { ca, cert, key } }));
      onTestFinished(() => setGlobalDispatcher(originalDispatcher));
      const nodeFiles = testCa.issue(NODE_NAMES);
      // With a single node, a retry cannot avoid the stall by going elsewhere.
      await using cluster = await startCluster({
        nodes: 1,
        nodeEnv: () => ({
          KV_TLS_CA: testCa.ca,
          KV_TLS_CERT: nodeFiles.cert,
          KV_TLS_KEY: nodeFiles.key,
          KV_TLS_CLIENTS: "verified",
        }),
      });
      const node = cluster.node("n1");
      const { host } = new URL(node.url);
      // The proxy presents this certificate to both sides. HAProxy needs it in one file with its key.
      const certificate = program === NGINX ? proxyFiles : { cert: writePemBundle(proxyFiles) };
      // Starts a proxy that requires `name` in the node's certificate, and returns the bucket's URL through that proxy.
      const startProxyExpectingName = async (name: string): Promise<string> => {
        const upstreamTls = { ca: testCa.ca, name, certificate };
        const proxy = await startProxy(program, { upstreams: [host], certificate, upstreamTls });
        onTestFinished(() => proxy.stop());
        return `${proxy.url}/v1/kv/default`;
      };
      // "quorate" is one of the NODE_NAMES in the node's certificate.
      const bucketUrl = await startProxyExpectingName("quorate");

      node.pause();
      const [written, notFound] = await Promise.all([
        fetch(`${bucketUrl}/written`, { method: "PUT", body: "value" }),
        fetch(`${bucketUrl}/missed`),
        sleep(STALL_MS).then(() => node.resume()),
      ]);

      expect([written.status, notFound.status]).toEqual([204, 404]);
      const read = await fetch(`${bucketUrl}/written`);
      expect([read.status, await read.text()]).toEqual([200, "value"]);

      // The client's Host header is not the name that the proxy expects of a node.
      const plain = await startProxy(program, {
        upstreams: [host],
        upstreamTls: { ca: testCa.ca, name: "quorate", certificate },
      });
      onTestFinished(() => plain.stop());
      const headers = { Host: "kv.example.com" };
      expect(
        await send({ port: plain.port, target: "/v1/kv/default/written", headers }),
      ).toMatchObject({ status: 200 });

      const wrongNameUrl = await startProxyExpectingName("another-name");
      const rejected = await fetch(`${wrongNameUrl}/written`);
      expect(rejected.status).toBe(502);
    },
  );
});

describeEachProxy("the read timeout", (program) => {
  test.skipIf(!needs("openssl"))("does not include the time of a node's handshake", async () => {
    // Each is within its timeout of 2.5 s, but their sum is not.
    const [handshakeMs, responseMs] = [1_300, 1_300];
    const testCa = CertificateAuthority.create(temporaryFolder(), "authority");
    const files = testCa.issue(NODE_NAMES);
    const [cert, key] = await Promise.all([readFile(files.cert), readFile(files.key)]);
    let writes = 0;
    const node = createHttpsServer({ cert, key }, (request, response) => {
      if (request.url === "/readyz") return void response.end();
      writes += 1;
      setTimeout(() => response.writeHead(204).end(), responseMs);
    });
    const listener = createServer((socket) => {
      socket.on("error", () => {});
      setTimeout(() => node.emit("connection", socket), handshakeMs);
    });
    await once(listener.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void listener.close());
    const proxy = await startProxy(program, {
      upstreams: [`127.0.0.1:${(listener.address() as AddressInfo).port}`],
      upstreamTls: { ca: testCa.ca, name: "quorate" },
    });
    onTestFinished(() => proxy.stop());

    const { status } = await send({ port: proxy.port, method: "PUT", target: "/v1/kv/b/k" });

    expect({ status, writes }).toEqual({ status: 204, writes: 1 });
  });
});

test.skipIf(!needs("haproxy") || !needs("openssl"))(
  "HAProxy responds to a write with 504 if no node completes its handshake",
  async () => {
    const { ca } = CertificateAuthority.create(temporaryFolder(), "authority");
    const hungNodes = [1, 2].map(() => createServer((socket) => socket.on("error", () => {})));
    for (const node of hungNodes) {
      await once(node.listen(0, "127.0.0.1"), "listening");
      onTestFinished(() => void node.close());
    }
    const proxy = await startProxy(HAPROXY, {
      upstreams: hungNodes.map((node) => `127.0.0.1:${(node.address() as AddressInfo).port}`),
      upstreamTls: { ca, name: "quorate" },
    });
    onTestFinished(() => proxy.stop());
    // A write during which the last node is marked down has no node for its retry, and gets 502.
    await proxy.waitForNodes(0);

    const { status } = await send({ port: proxy.port, method: "PUT", target: "/v1/kv/b/k" });

    expect(status).toBe(504);
  },
);
