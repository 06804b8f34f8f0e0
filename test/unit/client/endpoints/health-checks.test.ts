// How the client leaves a failed endpoint and returns to it, on virtual time.
import { expect, test, vi } from "vitest";
import type { ClientOptions } from "../../../../src/client/client.ts";
import { PROBE_AGENT } from "../../../../src/client/endpoints/health-checks.ts";
import { found, problem, WRITTEN, type Reply } from "../../../support/fakes/fake-node.ts";
import { VirtualEndpoints, type Arrival } from "../sending/virtual-endpoints.ts";

const isProbe = ({ headers }: Arrival): boolean => headers.get("user-agent") === PROBE_AGENT;

function healthy({ method, body }: Arrival): Reply {
  if (method !== "POST") return method === "GET" ? found("v") : WRITTEN;
  const { operations } = JSON.parse(body) as { operations: unknown[] };
  const result = { status: 204, etag: '"e1"', quorum: { needed: 2, acked: 3, epoch: 1 } };
  return { status: 207, body: JSON.stringify({ results: operations.map(() => result) }) };
}

async function open(options: Partial<ClientOptions> = {}, ports = [1, 2, 3]) {
  const net = await VirtualEndpoints.open(healthy);
  const client = net.client(ports, { tokenAware: false, ...options });
  /** Concurrent puts. @returns the most attempts that one took, and the time that all took */
  const burst = async (count = ports.length): Promise<{ attempts: number; ms: number }> => {
    const puts = Array.from({ length: count }, (_, at) => client.put(`k${at}`, "v"));
    const [results, ms] = await net.timed(Promise.all(puts));
    return { attempts: Math.max(...results.map(({ attempts }) => attempts)), ms };
  };
  /** Makes calls for this long. @returns how many went to endpoint 1 */
  const callsAtFirst = async (ms: number): Promise<number> => {
    net.requests = [];
    for (const end = performance.now() + ms; performance.now() < end; await net.pass(500))
      await burst();
    return net.requests.filter((request) => request.port === 1 && !isProbe(request)).length;
  };
  const serveFirst = (serve: VirtualEndpoints["serve"]): void => {
    net.serve = (request) => (request.port === 1 ? serve : healthy)(request);
  };
  await burst();
  net.requests = [];
  return { net, client, burst, callsAtFirst, serveFirst };
}

test.each([true, false])(
  "calls leave a silent endpoint within 400 ms, beyond the retry budget (autoBatch=%s)",
  async (autoBatch) => {
    const { net, burst, serveFirst } = await open({ autoBatch, retryBurst: 1, backoffMs: 1_000 });
    serveFirst(() => "hang");
    const { attempts, ms } = await burst(48);
    expect(attempts).toBe(2);
    expect(ms).toBeLessThan(400);
    expect(net.requests.at(-1)?.headers.get("kv-attempt")).toBe("2");
  },
);

test("a silent endpoint gets only probes until it responds to one", async () => {
  const { burst, callsAtFirst, serveFirst } = await open();
  serveFirst(() => "hang");
  await burst();
  expect(await callsAtFirst(15_000)).toBe(0);
  serveFirst(healthy);
  expect(await callsAtFirst(5_000)).toBeGreaterThan(1);
});

test("a partitioned node is left without backoff, and gets no call although it is live and at first ready", async () => {
  const { burst, callsAtFirst, serveFirst } = await open({ backoffMs: 1_000 });
  const readyUntil = performance.now() + 3_000;
  serveFirst((request) => {
    if (!isProbe(request)) return problem("write-unavailable");
    const isOk = request.url.pathname !== "/readyz" || performance.now() < readyUntil;
    return isOk ? { status: 200 } : problem("cut-off");
  });
  expect((await burst()).ms).toBeLessThan(10);
  expect(await callsAtFirst(10_000)).toBe(0);
  serveFirst(healthy);
  expect(await callsAtFirst(3_000)).toBeGreaterThan(1);
});

const ISOLATED: Reply = { status: 200, headers: { "Quorate-Peers": "silent" } };

test("calls leave a node that reports silent peers, and do not return while it does", async () => {
  const { burst, callsAtFirst, serveFirst } = await open();
  serveFirst((request) => (isProbe(request) ? ISOLATED : "hang"));
  expect((await burst(48)).ms).toBeLessThan(400);
  expect(await callsAtFirst(5_000)).toBe(0);
});

test("no call is repeated if all calls are slow, and one node is the first to report silent peers", async () => {
  const { net, burst, serveFirst } = await open({ autoBatch: false });
  net.delayMs = (request) => (isProbe(request) ? 1 : 900);
  serveFirst((request) => (isProbe(request) ? ISOLATED : healthy(request)));
  expect((await burst()).attempts).toBe(1);
});

test("a proxy is readmitted only when a probe passes through it to a node", async () => {
  const { burst, callsAtFirst, serveFirst } = await open();
  let upstream: typeof healthy = () => problem("gateway-unavailable");
  serveFirst((request) =>
    request.url.pathname.startsWith("/v1/") ? upstream(request) : problem("route-not-found"),
  );
  await burst();
  expect(await callsAtFirst(5_000)).toBe(0);
  upstream = healthy;
  expect(await callsAtFirst(3_000)).toBeGreaterThan(1);
});

test("an endpoint that passes probes but hangs on calls gets one call at a time", async () => {
  const { net, burst, serveFirst } = await open({ autoBatch: false });
  serveFirst((request) => (isProbe(request) ? { status: 200 } : "hang"));
  await burst();
  await net.pass(1_000);
  await burst();
  await net.pass(10);
  net.requests = [];
  await burst(30);
  expect(net.requests.filter((request) => request.port === 1 && !isProbe(request))).toHaveLength(1);
});

test.each<[string, VirtualEndpoints["delayMs"]]>([
  ["all calls are slow", (request) => (isProbe(request) ? 1 : 2_000)],
  ["one node's calls are slow", (request) => (request.port === 1 && !isProbe(request) ? 2_000 : 1)],
  ["all responses are slow, but not equally", ({ port }) => 400 * port],
])("no call is repeated if %s", async (_, delayMs) => {
  const { net, burst } = await open();
  net.delayMs = delayMs;
  expect((await burst()).attempts).toBe(1);
});

test("no call is repeated if the client stalls after a witness has responded", async () => {
  const { net, client } = await open();
  net.delayMs = ({ port }) => (port === 1 ? 1_250 : 1);
  const puts = Promise.all(["a", "b", "c"].map((key) => client.put(key, "v")));
  await net.pass(190);
  expect(net.requests.some(isProbe)).toBe(true);
  vi.advanceTimersByTime(1_000);
  expect((await net.run(puts)).map(({ attempts }) => attempts)).toEqual([1, 1, 1]);
});

test("a large upload on a slow link is not repeated", async () => {
  const { net, client } = await open();
  net.delayMs = ({ port }) => (port === 1 ? 800 : 1);
  const puts = Promise.all(["a", "b", "c"].map((key) => client.put(key, "v".repeat(500_000))));
  expect((await net.run(puts)).map(({ attempts }) => attempts)).toEqual([1, 1, 1]);
});

test.each([{ attemptsMax: 1 }, { retryBurst: 0 }])(
  "a call that cannot be retried waits for its response (%o)",
  async (options) => {
    const { net, burst } = await open(options);
    net.delayMs = ({ port }) => (port === 1 ? 2_000 : 1);
    expect(await burst()).toEqual({ attempts: 1, ms: 2_000 });
  },
);

test("a long poll causes no probes, but leaves an endpoint that other calls find silent", async () => {
  const { net, client, burst } = await open();
  net.serve = (request) =>
    request.port === 1 || request.url.pathname.includes("changes") ? "hang" : healthy(request);
  const stop = new AbortController();
  const options = { waitMs: 20_000, signal: stop.signal };
  const polls = Promise.allSettled(
    ["a", "b", "c"].map((name) => client.changesPage(name, options)),
  );
  await net.pass(5_000);
  expect(net.requests).toHaveLength(3);
  await burst();
  expect(net.requests.filter(({ url }) => url.pathname.includes("changes"))).toHaveLength(4);
  stop.abort();
  await net.run(polls);
});

test("close() ends the probes", async () => {
  const { net, client, burst, serveFirst } = await open();
  serveFirst(() => "hang");
  await burst();
  await net.run(client.close());
  expect(net.openConnections).toBe(0);
  const { connects } = net;
  await net.pass(5_000);
  expect(net.connects).toBe(connects);
});

const FORGOTTEN = [
  ["hang", [1]],
  ["hang", [1, 2, 3]],
  ["reset", [1]],
  ["reset", [1, 2, 3]],
] as const;

test.each(FORGOTTEN)(
  "forgotten connections cost a call one attempt, and no retry budget (%s, endpoints %j)",
  async (fault, ports) => {
    const { net, burst } = await open({ autoBatch: false, retryBurst: 1 }, [...ports]);
    await burst(48);
    await net.pass(1_000);
    net.forgetConnections(fault);
    expect((await burst(6)).attempts).toBe(2);
    expect((await burst(48)).attempts).toBe(1);
  },
);

test.each(FORGOTTEN)(
  "forgotten connections cost no lock (%s, endpoints %j)",
  async (fault, ports) => {
    const { net, client, burst } = await open({ autoBatch: false }, [...ports]);
    const granted = { etag: '"a-1"', "kv-waited-ms": "0" };
    net.serve = () => ({ ...WRITTEN, headers: { ...WRITTEN.headers, ...granted } });
    await burst(48);
    const lock = await net.run(client.lock("l", { ttlSeconds: 2 }));
    net.forgetConnections(fault);
    await net.pass(4_000);
    expect(lock.signal.reason).toBeUndefined();
    await net.run(lock.release());
  },
);

test("a caller with a short timeout of its own loses only one call to forgotten connections", async () => {
  const { net, client, burst } = await open({ autoBatch: false }, [1]);
  await burst(16);
  net.forgetConnections("hang");
  const stop = new AbortController();
  setTimeout(() => stop.abort(), 200);
  await expect(net.run(client.get("k", { signal: stop.signal }))).rejects.toThrow("aborted");
  expect((await burst()).attempts).toBe(1);
});

test("a timeout closes no idle connection while others of the same age get responses", async () => {
  const { net, burst } = await open({ autoBatch: false }, [1]);
  await burst(16);
  const delays = [3_000, 2_000];
  net.delayMs = () => delays.shift() ?? 1;
  expect((await burst(2)).attempts).toBe(2);
  expect(net.openConnections).toBe(15);
});
