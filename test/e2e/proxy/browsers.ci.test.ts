import { expect, onTestFinished, test } from "vitest";
import { send } from "../../support/http/raw-http.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { startProxy } from "../../support/proxy/proxy.ts";
import { startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";
import { startApi } from "../../unit/node/http/api.ts";

const BROWSER = {
  connection: "keep-alive",
  "accept-language": "en",
  "accept-encoding": "gzip, deflate",
};

describeEachProxy("a node without users", (program) => {
  test("refuses only a browser's plain HTTP request for an unknown public name", async () => {
    const api = await startApi({
      options: {
        publicNames: ["known.example.com"],
        corsOrigins: ["http://app.example.com"],
        clientConnectionsMax: 100,
      },
    });
    const node = `127.0.0.1:${api.address.port}`;
    const proxy = await startProxy(program, { upstreams: [node, node, node] });
    onTestFinished(() => proxy.stop());
    const isRefused = async (own: Record<string, string>, method = "GET"): Promise<boolean> => {
      const headers = { host: "other.example.com:8080", ...own };
      return (
        (await send({ port: proxy.port, method, target: "/v1/kv/b/k", headers })).status === 403
      );
    };
    for (const own of [
      {},
      { "quorate-proxy": "https" },
      { "accept-language": "" },
      { via: "1.1 x" },
    ])
      expect(await isRefused({ ...BROWSER, ...own }), JSON.stringify(own)).toBe(true);
    expect(await isRefused({ ...BROWSER, origin: "http://other.example.com:8080" }, "DELETE")).toBe(
      true,
    );
    for (const headers of [
      { ...BROWSER, host: "known.example.com:8080" },
      { ...BROWSER, host: "localhost:8080" },
      { ...BROWSER, origin: "http://app.example.com" },
      // HTTPS that ends before the proxy, and the fetch of Node.js; then curl, Python and Deno.
      { ...BROWSER, "sec-fetch-mode": "cors" },
      {},
      { connection: "keep-alive", "accept-encoding": "gzip, deflate" },
      { connection: "close", "accept-language": "*", "accept-encoding": "gzip, br" },
    ])
      expect(await isRefused(headers), JSON.stringify(headers)).toBe(false);
  });
});

describeEachProxy("a page of another origin", (program) => {
  test("can read the proxy's own errors, but no response that the node does not allow it", async () => {
    const origin = "https://app.example.com";
    const { port, nodes } = await startProxyWithStubs(program, () => ({ status: 503 }));
    const put = { port, method: "PUT", target: "/v1/kv/b/k", headers: { origin } };
    const ofNode = await send(put);
    expect([ofNode.status, ofNode.headers["access-control-allow-origin"]]).toEqual([
      503,
      undefined,
    ]);

    for (const node of nodes) await node.close();
    for (const [status, request] of [
      [404, { target: "/metrics" }],
      ...(program.program === "nginx"
        ? [[413, { body: Buffer.alloc(4 * 1024 * 1024 + 1) }] as const]
        : []),
      [502, {}],
      [502, { method: "GET" }],
    ] as const) {
      const response = await send({ ...put, ...request });
      expect(response).toMatchObject({
        status,
        headers: {
          "access-control-allow-origin": origin,
          "access-control-allow-credentials": "true",
          "access-control-expose-headers": expect.stringContaining("KV-Write-Id"),
          vary: "Origin",
        },
      });
      expect(response.headers["x-own"]).toBeUndefined();
    }
  });
});
