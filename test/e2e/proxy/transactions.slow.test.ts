// The real proxy in front of stub nodes. It retries a transaction like a write, and an atomic read like a read.
import { expect, test } from "vitest";
import { send } from "../../support/http/raw-http.ts";
import { describeEachProxyAndSize } from "../../support/proxy/each-proxy.ts";

const TRANSACTION = { method: "POST", target: "/v1/transaction", body: "{}" };
const READ = { ...TRANSACTION, target: "/v1/transaction/read" };
const OK = { status: 200, body: "result" };

describeEachProxyAndSize("transactions", ({ program, start }) => {
  test("a transaction gets a write id, which its retry and the proxy's error repeat", async () => {
    const { port, forwarded } = await start(() => "reset");
    const response = await send({ ...TRANSACTION, port });
    const { code, outcome, writeId } = JSON.parse(response.body) as Record<string, string>;
    expect([code, outcome, writeId]).toEqual([
      "gateway-unavailable",
      "unknown",
      expect.any(String),
    ]);
    expect(forwarded.map(({ headers }) => headers)).toMatchObject([
      { "kv-write-id": writeId, "kv-attempt": "1" },
      { "kv-write-id": writeId, "kv-attempt": "2" },
    ]);
  });

  test("a transaction of 4 MiB is forwarded", async () => {
    const { port } = await start(() => OK);
    expect(await send({ ...TRANSACTION, port, body: "x".repeat(2 ** 22) })).toMatchObject(OK);
  });

  test("an atomic read is retried after a 504, and is never in doubt", async () => {
    const { port, forwarded } = await start((_, nth) => (nth === 1 ? { status: 504 } : "reset"));
    const response = await send({ ...READ, port });
    expect(JSON.parse(response.body)).toMatchObject({ status: 502, outcome: "not-applied" });
    // nginx returns to the node that responded.
    const bodies = program.program === "nginx" ? ["{}", "{}", "{}"] : ["{}", "{}"];
    expect(forwarded.map(({ body }) => body.toString())).toEqual(bodies);
  });

  test("a chunked atomic read is forwarded, and a similar path is not", async () => {
    const { port, forwarded } = await start(() => OK);
    const headers = { "Transfer-Encoding": "chunked" };
    expect(await send({ ...READ, port, headers })).toMatchObject(OK);
    for (const target of ["/v1/transactions", "/v1/transaction/", "/v1/transaction/read/x"])
      expect((await send({ ...READ, port, target })).status).toBe(404);
    expect(forwarded).toHaveLength(1);
  });
});
