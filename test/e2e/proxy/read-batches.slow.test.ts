// When a client disconnects, nginx normally aborts the upstream request and counts no failure, so impatient clients
// would hide a hung node. Our configuration therefore lets batches with the read-only header run on.
// The nodes are stubs that respond, "reset" the connection or "hang". `forwarded` lists their requests.
import { describe, expect, onTestFinished, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { eventually } from "../../support/eventually.ts";
import type { StubResponse } from "../../support/fakes/stub-node.ts";
import { NGINX } from "../../support/proxy/proxy-programs.ts";
import { startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";
import { send } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";

const READ_ONLY_HEADER = "quorate-read-only";
const BATCH = { method: "POST", target: "/v1/batch?timeout=2400", body: "{}" };
const BATCH_RESPONSE: StubResponse = { status: 207, body: "results" };
/** A node is in two groups, and one failure marks it as down in each. */
const MAX_FAILS = 2;
/** No timer of nginx expires during a test, and one worker sees all events in order. */
const NO_TIMEOUTS = {
  readTimeoutMs: 3_600_000,
  edits: [
    // Edits of nginx.conf: [text, occurrences, replacement].
    ["worker_processes auto;", 1, "worker_processes 1;"],
    ["fail_timeout=15s;", 6, "fail_timeout=1h;"],
  ],
} as const;

describe.skipIf(!needs(NGINX.program))("nginx: batches that only read", () => {
  test("the client marks batches of coalesced reads as read-only, but not batches of writes", async () => {
    const { proxy, forwarded } = await startProxyWithStubs(
      NGINX,
      () => ({ status: 403 }),
      NO_TIMEOUTS,
    );
    for (const op of ["get", "put"]) {
      const client = new KvClient({ endpoints: [proxy.url], timeoutMs: 60_000 });
      onTestFinished(() => client.close());
      const keys = ["a", "b", "c", "d"];
      await Promise.allSettled(
        keys.map((key) => (op === "get" ? client.get(key) : client.put(key, "v"))),
      );
    }
    const batches = forwarded.filter(({ target }) => target.startsWith("/v1/batch"));
    expect(batches.map(({ headers }) => headers[READ_ONLY_HEADER])).toEqual(["1", undefined]);
  });

  test("nginx marks a node as down if its batches fail after their clients have disconnected", async () => {
    const pendingResets: (() => void)[] = [];
    const { proxy, port, nodes, forwarded } = await startProxyWithStubs(
      NGINX,
      (received) =>
        received.node === nodes[0].address
          ? new Promise((resolve) => pendingResets.push(() => resolve("reset")))
          : BATCH_RESPONSE,
      NO_TIMEOUTS,
    );
    /** Sends a batch, and disconnects if the first node has it. */
    const sendAndDisconnect = async (): Promise<void> => {
      const before = forwarded.length;
      const abort = new AbortController();
      const sent = send({
        ...BATCH,
        port,
        headers: { [READ_ONLY_HEADER]: "1" },
        signal: abort.signal,
      });
      await eventually(() => expect(forwarded.length).toBeGreaterThan(before));
      if (forwarded[before]?.node === nodes[0].address) abort.abort();
      await Promise.allSettled([sent]);
    };
    // The first node holds each batch, and resets its connection only after the clients have left.
    while (pendingResets.length < MAX_FAILS) await sendAndDisconnect();
    await send({ port, method: "GET", target: "/healthz" }); // nginx has now seen the clients leave

    const sentCount = forwarded.length;
    for (const fail of pendingResets) fail();
    await proxy.accessLog(sentCount); // nginx has now seen the failures
    for (let nth = 0; nth < 30; nth += 1) await sendAndDisconnect();
    // None of the 30 further batches went to the failing node.
    expect(pendingResets).toHaveLength(MAX_FAILS);
  });

  test("a batch marked read-only is still retried with the same write id, in case it writes", async () => {
    const { port, forwarded } = await startProxyWithStubs(
      NGINX,
      (_, nth) => (nth === 1 ? "reset" : BATCH_RESPONSE),
      NO_TIMEOUTS,
    );
    expect(await send({ ...BATCH, port, headers: { [READ_ONLY_HEADER]: "1" } })).toMatchObject(
      BATCH_RESPONSE,
    );
    expect(forwarded.map(({ headers }) => [headers["kv-write-id"], headers["kv-attempt"]])).toEqual(
      [
        [expect.stringMatching(/^[0-9a-f]{32}$/), "1"],
        [forwarded[0]?.headers["kv-write-id"], "2"],
      ],
    );
  });

  test("a batch without the read-only header is aborted when its client disconnects", async () => {
    const { port, forwarded } = await startProxyWithStubs(NGINX, () => "hang", NO_TIMEOUTS);
    const abort = new AbortController();
    const sent = send({ ...BATCH, port, signal: abort.signal });
    await eventually(() => expect(forwarded).toHaveLength(1));
    abort.abort();
    await expect(sent).rejects.toThrow(/abort/i);
    await eventually(() => expect(forwarded[0]?.isClosed()).toBe(true));
    expect(forwarded).toHaveLength(1);
  });
});
