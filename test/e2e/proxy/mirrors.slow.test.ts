// A mirror replicates a bucket between clusters by polling the other cluster, possibly through its proxy. The real
// proxy runs in front of stub nodes.
import { expect, test } from "vitest";
import { startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { send } from "../../support/http/raw-http.ts";

const REPLICATION_REQUEST = { method: "POST", target: "/v1/mirrors/a.b-c/replication", body: "{}" };

describeEachProxy("mirrors", (program) => {
  test.each(["reset", { status: 504, body: "" }] as const)(
    "after the failure %j, a replication request is retried on another node and returns all 16 MiB",
    async (failure) => {
      const page = { status: 200, body: "x".repeat(16 * 1024 * 1024) };
      // `nth` is the attempt number, and `forwarded` lists the requests that reach a stub.
      const { port, forwarded } = await startProxyWithStubs(program, (_, nth) =>
        nth === 1 ? failure : page,
      );
      const headers = { authorization: "Bearer t" };
      const { status, body } = await send({ ...REPLICATION_REQUEST, port, headers });
      expect([status, body.length]).toEqual([200, page.body.length]);
      const [first, second] = forwarded;
      expect(second).toMatchObject({
        target: REPLICATION_REQUEST.target,
        headers,
        body: Buffer.from(REPLICATION_REQUEST.body),
      });
      expect(second?.node).not.toBe(first?.node);
    },
  );

  test("a client with two sites can check the mirror, and name it in a request", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => ({
      status: 200,
      body: "",
    }));
    const check = { target: REPLICATION_REQUEST.target };
    const read = { target: "/v1/kv/b/k", headers: { "quorate-mirror": "b 0123 2" } };
    for (const request of [check, read]) await send({ ...request, port });
    expect(forwarded).toMatchObject([check, read]);
  });

  test("only failed replication requests are logged", async () => {
    const { port, proxy } = await startProxyWithStubs(program, ({ headers }) => ({
      status: headers["authorization"] === undefined ? 401 : 200,
      body: "",
    }));
    await send({ ...REPLICATION_REQUEST, port, headers: { authorization: "Bearer t" } });
    await send({ ...REPLICATION_REQUEST, port });
    expect(await proxy.accessLog(1)).toMatchObject([{ status: "401" }]);
  });

  test("the routes that manage mirrors are not forwarded", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => ({
      status: 200,
      body: "",
    }));
    for (const path of [
      "",
      "/b",
      "/replication",
      "/b/differences",
      "/b?/replication",
      "/b/../b/replication",
    ])
      expect(
        (await send({ ...REPLICATION_REQUEST, port, target: `/v1/mirrors${path}` })).status,
      ).toBe(404);
    expect(forwarded).toEqual([]);
  });
});
