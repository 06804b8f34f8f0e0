// A node that resumes after a pause drops a write only if the write's connection is closed. The real proxy runs in
// front of stub nodes that never respond to a write with X-Hang.
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { send } from "../../support/http/raw-http.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";

const READ_TIMEOUT_MS = 1_500;
const target = "/v1/kv/b/k";
const headers = { "X-Hang": "1" };
const WRITES = [
  { method: "PUT", target, headers, body: "v" },
  { method: "PUT", target, headers, body: "v".repeat(300_000) },
  { method: "PUT", target, headers: { ...headers, "Transfer-Encoding": "chunked" }, body: "v" },
  { method: "DELETE", target, headers },
  { method: "POST", target: "/v1/batch", headers, body: "{}" },
  { method: "POST", target: "/v1/transaction", headers, body: "{}" },
];

describeEachProxy("a write at a hung node", (program) => {
  test("is closed and never retried when its client gives up", async () => {
    let abort = new AbortController();
    const { port, forwarded } = await startProxyWithStubs(
      program,
      (received) => {
        if (received.headers["x-hang"] === undefined) return { status: 204 };
        abort.abort();
        return "hang";
      },
      { readTimeoutMs: READ_TIMEOUT_MS },
    );
    for (const write of WRITES) {
      // So that some writes reuse a connection.
      for (let nth = 0; nth < 3; nth += 1) await send({ port, method: "PUT", target });
      abort = new AbortController();
      await expect(send({ port, ...write, signal: abort.signal })).rejects.toThrow(/abort/i);
      await eventually(() => expect(forwarded.at(-1)?.isClosed()).toBe(true));
    }
    await sleep(READ_TIMEOUT_MS + 300);
    expect(forwarded.filter((each) => "x-hang" in each.headers).length).toBe(WRITES.length);
  });

  test("is not reported as not applied when its client half-closes", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => "hang");
    const socket = connect({ port, host: "127.0.0.1" });
    socket.write(`PUT ${target} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 1\r\n\r\nv`);
    await eventually(() => expect(forwarded).not.toEqual([]));
    expect(await text(socket.end())).toMatch(/^$|"outcome":"unknown"/);
  });

  test("is closed when the proxy gives up on it", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => "hang", {
      readTimeoutMs: 300,
      longReadTimeoutMs: 3_600_000,
    });
    await Promise.all(WRITES.map((write) => send({ port, ...write })));
    await eventually(() => {
      expect(forwarded.length).toBeGreaterThan(0);
      expect(forwarded.filter(({ isClosed }) => !isClosed()).length).toBe(0);
    });
  });
});
