// The client automatically combines 4 or more concurrent calls into one batch request.
// `withBatchSupport` applies a handler to each operation of a batch.
// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response. "reset" drops the connection after the request arrives.
// `recordedSleeps` records backoffs instead of waiting, and makes the client try endpoints in
// order.
// `manualClock` freezes timers until the test advances them.
import { EventEmitter, once } from "node:events";
import { context, createTraceState, ROOT_CONTEXT, trace } from "@opentelemetry/api";
import { StackContextManager } from "@opentelemetry/sdk-trace";
import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { KvClient, KvError, Session } from "../../../../src/client/client.ts";
import { eventually } from "../../../support/eventually.ts";
import { splitBatch, withBatchSupport } from "../../../support/fakes/fake-batch.ts";
import {
  FakeNode,
  WRITTEN,
  found,
  problem,
  type Behaviour,
  type SeenRequest,
} from "../../../support/fakes/fake-node.ts";
import { manualClock } from "../../../support/manual-clock.ts";
import { errorOf, recordedSleeps } from "../support.ts";
import { VirtualEndpoints } from "../sending/virtual-endpoints.ts";

const succeeds: Behaviour = ({ method }) =>
  method === "GET" ? found("v", { "content-type": "text/plain" }) : WRITTEN;
const isBatch = ({ path }: SeenRequest): boolean => path === "/v1/batch";
/** The number of calls in each request. */
const batchSizesAt = ({ requests }: FakeNode): number[] =>
  requests.map((one) => splitBatch(one).length);

function times<T>(count: number, call: (key: string) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, nth) => call(`k${nth}`)));
}

test("a client sends 256 concurrent calls as 3 batches, and a single call as a plain request", async () => {
  await manualClock();
  await using node = await FakeNode.open(withBatchSupport(succeeds));
  await using client = new KvClient({ endpoints: node.url });
  await times(256, (key) => client.put(key, "v"));
  await client.get("k");
  expect(batchSizesAt(node)).toEqual([86, 85, 85, 1]);
  expect(node.requests.at(-1)?.method).toBe("GET");
});

test.for([
  ["a single call", 1],
  ["a batch", 4],
] as const)(
  "with one endpoint and retries disabled, %s gets the whole timeout",
  async ([, calls]) => {
    await manualClock();
    await using node = await FakeNode.open(withBatchSupport(succeeds));
    await using client = new KvClient({ endpoints: node.url, attemptsMax: 1, timeoutMs: 8_000 });
    await times(calls, (key) => client.put(key, "v"));
    // The client keeps 100 ms for the response.
    expect(node.requests.map(({ query }) => query.get("timeout"))).toEqual(["7900"]);
  },
);

test.for([
  { mode: "siblings", headers: { "kv-context": "c" }, size: 5 },
  { mode: "lww or strong", headers: {}, size: 33 },
])(
  "of 100 unordered puts to one $mode key, 5 share a batch, and $size once the mode is known",
  async ({ headers, size }) => {
    await manualClock();
    const written = { ...WRITTEN, headers: { ...WRITTEN.headers, ...headers } };
    await using node = await FakeNode.open(withBatchSupport(() => written));
    await using client = new KvClient({ endpoints: node.url, ordered: false });
    for (const bucket of ["a", "a", "b"])
      await times(100, () => client.put("hot", "v", { bucket }));
    expect(batchSizesAt(node).filter((each) => each > 1)).toEqual([5, size, 5]);
  },
);

test("reads of one key in a batch share an operation, and each gets its own copy of the value", async () => {
  await manualClock();
  await using node = await FakeNode.open(
    withBatchSupport(({ path }) => found(path.split("/").at(-1) ?? "")),
  );
  await using client = new KvClient({ endpoints: node.url });
  // The byte 97 is the key "a", whose base64 is another key.
  const keys = ["YQ", Uint8Array.of(97), ...Array.from({ length: 10 }, () => "a"), "YQ"];
  const results = await Promise.all(keys.map((key) => client.get(key)));
  expect(batchSizesAt(node)).toEqual([2]);
  expect(results.map((result) => result.text())).toEqual(
    keys.map((key) => (key === "YQ" ? "WVE" : "YQ")),
  );
  expect(new Set(results.map((result) => result.kind === "value" && result.value)).size).toBe(
    keys.length,
  );
});

test("if a proxy times out on a batch, writes fail as unknown and reads as not-applied", async () => {
  await using node = await FakeNode.open(() => problem("gateway-timeout", { outcome: "unknown" }));
  await using client = new KvClient({ endpoints: node.url, attemptsMax: 1 });
  const reads = await times(4, (key) => errorOf(client.get(key)));
  const writes = await times(4, (key) => errorOf(client.put(key, "v")));
  expect(batchSizesAt(node)).toEqual([4, 4]);
  expect(new Set(reads.map(({ outcome }) => outcome))).toEqual(new Set(["not-applied"]));
  expect(new Set(writes.map(({ outcome }) => outcome))).toEqual(new Set(["unknown"]));
});

test.for([429, 502, 503, 504])(
  "a proxy's %i response to a batch of reads uses up one attempt of each read",
  async (status) => {
    await using node = await FakeNode.open(() => ({ status }));
    await using client = new KvClient(
      { endpoints: node.url, attemptsMax: 2 },
      recordedSleeps().modules,
    );
    await times(4, (key) => errorOf(client.get(key)));
    // The batch was the first of two attempts, so each read is retried once, individually.
    expect(batchSizesAt(node)).toEqual([4, 1, 1, 1, 1]);
  },
);

test("autoBatch: false sends single requests, and takes only true or false", async () => {
  await using node = await FakeNode.open(succeeds);
  await using client = new KvClient({ endpoints: node.url, autoBatch: false });
  await times(8, (key) => client.get(key));
  expect(node.requests.some(isBatch)).toBe(false);
  const settings = { endpoints: node.url, autoBatch: "no" as unknown as boolean };
  expect(() => new KvClient(settings)).toThrow("autoBatch takes true or false");
});

test.for([
  ["ifAbsent", "v", { ifAbsent: true }],
  ["ifMatch", "v", { ifMatch: '"e"' }],
  ["lease", "v", { lease: true, ttlSeconds: 5 }],
  ["isRetry", "v", { writeId: "w", isRetry: true }],
  ["a session", "v", { session: new Session() }],
  ["a content type with trailing whitespace", "v", { contentType: "text/plain " }],
  ["a large value", "v".repeat(9_000), {}],
] as const)("puts with %s are not batched automatically", async ([, value, options]) => {
  await using node = await FakeNode.open(withBatchSupport(succeeds));
  await using client = new KvClient({ endpoints: node.url });
  await times(8, (key) => client.put(key, value, options));
  expect(node.requests.some(isBatch)).toBe(false);
});

test("calls share a batch only if they have the same kind (read or write), bucket, quorum, timeout and trace span", async () => {
  await using node = await FakeNode.open(withBatchSupport(succeeds));
  await using client = new KvClient({ endpoints: node.url });
  context.setGlobalContextManager(new StackContextManager().enable());
  onTestFinished(() => context.disable());
  const span = { traceId: "a".repeat(32), spanId: "b".repeat(16), traceFlags: 1 };
  const traced = trace.setSpanContext(ROOT_CONTEXT, {
    ...span,
    traceState: createTraceState("a=1"),
  });
  await times(4, (key) =>
    Promise.all([
      client.delete(`deleted-${key}`),
      client.get(`plain-${key}`),
      client.get(key, { bucket: "other" }),
      client.get(key, { r: "all" }),
      client.get(key, { timeoutMs: 60_000 }),
      context.with(traced, () => client.get(key)),
    ]),
  );
  expect(batchSizesAt(node)).toEqual([4, 4, 4, 4, 4, 4]);
  expect(node.requests.filter(({ headers }) => "traceparent" in headers)).toMatchObject([
    { headers: { tracestate: "a=1" } },
  ]);
});

test("an explicit connectionsMax limits the calls in flight, including batched calls", async () => {
  await using node = await FakeNode.open(withBatchSupport(succeeds));
  await using client = new KvClient({ endpoints: node.url, connectionsMax: 5 });
  await times(20, (key) => client.get(key));
  expect(batchSizesAt(node)).toEqual([5, 5, 5, 5]);
});

test("a busy client (16 calls in flight) also batches calls that are a process.nextTick() apart", async () => {
  await using node = await FakeNode.open(() => "hang", withBatchSupport(succeeds));
  await using client = new KvClient({ endpoints: node.url, timeoutMs: 1e7 });
  const control = new AbortController();
  const hanging = times(16, (key) => client.get(key, { signal: control.signal }));
  await eventually(() => expect(batchSizesAt(node)).toEqual([16]));
  const calls = [];
  for (let tick = 0; tick < 4; tick++) {
    calls.push(client.get(`k${tick}`));
    await new Promise((resolve) => process.nextTick(resolve));
  }
  await Promise.all(calls);
  control.abort(new Error("cancelled"));
  await expect(hanging).rejects.toThrow("cancelled");
  expect(batchSizesAt(node)).toEqual([16, 4]);
});

test.for([
  { inFlight: 128, calls: 4, waitMs: 20 },
  { inFlight: 128, calls: 64, waitMs: 0 },
  { inFlight: 64, calls: 4, waitMs: 0 },
])(
  "with $inFlight calls in flight, $calls more wait $waitMs ms for a fuller batch",
  async ({ inFlight, calls, waitMs }) => {
    const net = await VirtualEndpoints.open(() => "hang");
    const client = net.client([1], { attemptsMax: 1 });
    const first = times(inFlight, (key) => errorOf(client.get(key)));
    await net.pass(5);
    net.requests = [];
    const from = performance.now();
    await net.run(Promise.all([first, times(calls, (key) => errorOf(client.get(key)))]));
    expect(new Set(net.requests.map(({ at }) => Math.round(at - from)))).toEqual(new Set([waitMs]));
  },
);

test("calls that wait for a fuller batch are sent although the application has frozen setTimeout", async () => {
  await manualClock();
  const gate = new EventEmitter();
  let arrived = 0;
  await using node = await FakeNode.open(async (request) => {
    arrived += splitBatch(request).length;
    if (arrived === 128) gate.emit("busy");
    if (arrived <= 128) await once(gate, "open");
    return withBatchSupport(succeeds)(request);
  });
  await using client = new KvClient({ endpoints: node.url });
  const first = times(128, (key) => client.get(key));
  await once(gate, "busy");
  expect((await client.get("k")).text()).toBe("v");
  gate.emit("open");
  await first;
});

test("calls that are being collected into a batch do not count towards the queue limit waitingMax", async () => {
  await using node = await FakeNode.open(withBatchSupport(succeeds));
  await using client = new KvClient({ endpoints: node.url, connectionsMax: 8, waitingMax: 4 });
  // 8 calls are sent, 4 are queued, and the 13th is rejected.
  const ends = await times(13, (key) => client.get(key).then(({ kind }) => kind, errorFieldsOf));
  expect(ends.filter((end) => end !== "value")).toMatchObject([{ code: "overloaded" }]);
});

test("batched calls fail over from a draining node, and later batches avoid it", async () => {
  await manualClock();
  await using draining = await FakeNode.open(
    withBatchSupport(() => problem("starting-or-draining")),
  );
  await using node = await FakeNode.open(withBatchSupport(succeeds));
  await using client = new KvClient(
    { endpoints: [draining.url, node.url] },
    recordedSleeps().modules,
  );
  await times(4, (key) => client.put(key, "v"));
  await times(4, (key) => client.put(key, "v"));
  await times(4, (key) => client.put(key, "v"));
  // The first batch fails, and its calls are retried individually on the other node.
  expect([batchSizesAt(draining), batchSizesAt(node)]).toEqual([[4], [1, 1, 1, 1, 4, 4]]);
});

test("aborted calls in a batch are rejected immediately, and close() waits for the rest of the batch", async () => {
  await manualClock();
  const gate = new EventEmitter();
  await using node = await FakeNode.open(async (request) => {
    await once(gate, "open");
    return withBatchSupport(succeeds)(request);
  });
  const client = new KvClient({ endpoints: node.url });
  const [early, late] = [new AbortController(), new AbortController()];
  const unsent = client.put("unsent", "v", { signal: early.signal });
  const inFlight = client.put("leader", "v", { signal: late.signal });
  const others = times(4, (key) => client.put(key, "v"));
  early.abort(new Error("early"));
  await expect(unsent).rejects.toThrow("early");
  // The node starts to wait at the gate when the batch arrives.
  await new Promise((resolve) => gate.once("newListener", resolve));
  late.abort(new Error("late"));
  await expect(inFlight).rejects.toThrow("late");
  const closed = client.close();
  gate.emit("open");
  await closed;
  expect((await others).map(({ attempts }) => attempts)).toEqual([1, 1, 1, 1]);
  // The batch had every call except the one that was aborted before it was sent.
  expect(batchSizesAt(node)).toEqual([5]);
});

test("a batch stops counting towards connectionsMax once all its calls are aborted", async () => {
  await using node = await FakeNode.open(() => "hang", succeeds);
  await using client = new KvClient({ endpoints: node.url, connectionsMax: 4, timeoutMs: 1e7 });
  const control = new AbortController();
  const calls = times(4, (key) => client.get(key, { signal: control.signal }));
  await eventually(() => expect(batchSizesAt(node)).toEqual([4]));
  control.abort(new Error("cancelled"));
  await expect(calls).rejects.toThrow("cancelled");
  expect((await client.get("k")).kind).toBe("value");
});

test.for([
  ["route-not-found", problem("route-not-found")],
  ["forbidden", problem("forbidden")],
  ["a proxy's 405", { status: 405 }],
] as const)(
  "after a batch is rejected with %s, the client sends calls individually for five minutes",
  async ([, reply]) => {
    const clock = await manualClock();
    await using node = await FakeNode.open((one) => (isBatch(one) ? reply : succeeds(one)));
    await using client = new KvClient({ endpoints: node.url, attemptsMax: 1, retryBurst: 0 });
    const written = await times(8, (key) => client.put(key, "v"));
    expect(new Set(written.map(({ attempts }) => attempts))).toEqual(new Set([1]));
    expect(node.requests.some(({ headers }) => "kv-attempt" in headers)).toBe(false);
    await times(8, (key) => client.put(key, "v"));
    expect(node.requests.filter(isBatch)).toHaveLength(1);
    await clock.advance(5 * 60_000);
    await times(8, (key) => client.put(key, "v"));
    expect(node.requests.filter(isBatch)).toHaveLength(2);
  },
);

test("after a proxy's 500 response to a batch, its writes are retried as possibly applied", async () => {
  await using node = await FakeNode.open((one) => (isBatch(one) ? { status: 500 } : WRITTEN));
  await using client = new KvClient({ endpoints: node.url }, recordedSleeps().modules);
  await times(4, (key) => client.put(key, "v"));
  const attempts = node.requests.map(({ headers }) => headers["kv-attempt"]);
  // The batch, then four individual retries. KV-Attempt: 2 marks a write as possibly applied.
  expect(attempts).toEqual([undefined, "2", "2", "2", "2"]);
});

test("a read that does not fit into the batch's response is resent alone", async () => {
  const full = withBatchSupport(() => problem("batch-too-large"));
  await using node = await FakeNode.open(full, succeeds);
  await using client = new KvClient({ endpoints: node.url, attemptsMax: 1 });
  expect(await times(4, async (key) => (await client.get(key)).text())).toEqual([
    "v",
    "v",
    "v",
    "v",
  ]);
});

test("the client stops batching reads after large values make a batch response exceed responseBytesMax", async () => {
  // One value fits in the 1 MiB limit, but four do not.
  await using node = await FakeNode.open(withBatchSupport(() => found(new Uint8Array(300_000))));
  await using client = new KvClient({
    endpoints: node.url,
    responseBytesMax: 2 ** 20,
    attemptsMax: 1,
  });
  await times(4, (key) => client.get(key));
  await times(4, (key) => client.get(key));
  expect(node.requests.filter(isBatch)).toHaveLength(1);
});

test("after a connection reset, all 256 batched calls are retried despite a retry budget of 100", async () => {
  await using node = await FakeNode.open((one) => (isBatch(one) ? "reset" : WRITTEN));
  await using client = new KvClient(
    { endpoints: node.url, timeoutMs: 60_000 },
    recordedSleeps().modules,
  );
  const written = await times(256, (key) => client.put(key, "v"));
  expect(new Set(written.map(({ attempts }) => attempts))).toEqual(new Set([2]));
});

test("if a batch gets no response, each write fails with write-unknown and its own write id", async () => {
  const clock = await manualClock();
  const gate = new EventEmitter();
  await using node = await FakeNode.open(() => (gate.emit("sent"), "hang"));
  await using client = new KvClient({ endpoints: node.url, timeoutMs: 1_000 });
  const errors = times(4, (key) => errorOf(client.put(key, "v", { writeId: key })));
  await once(gate, "sent");
  await clock.advance(1_000);
  expect((await errors).map(({ code, data }) => [code, data.outcome, data.writeId])).toEqual(
    [0, 1, 2, 3].map((nth) => ["write-unknown", "unknown", `k${nth}`]),
  );
});

const FAULT = fc.constantFrom(
  ...(["overloaded", "write-unavailable", "write-unknown", "internal"] as const),
  ...(["starting-or-draining", "read-timeout", "forbidden", "key-not-found"] as const),
);
const SCENARIO = fc.record({
  /** The fault that every first request gets, whether or not it is a batch. */
  firstFault: fc.constantFrom(undefined, undefined, "reset", "overloaded", "gateway-timeout"),
  hasDeadEndpoint: fc.boolean(),
  attemptsMax: fc.integer({ min: 1, max: 4 }),
  calls: fc.array(
    fc.record({
      op: fc.constantFrom("get", "put", "delete"),
      // The error for each successive attempt of this call.
      faults: fc.array(FAULT, { maxLength: 4 }),
    }),
    { minLength: 12, maxLength: 24 },
  ),
});
type Scenario = typeof SCENARIO extends fc.Arbitrary<infer Value> ? Value : never;

/** Each call's result, and what the node saw of its attempts. */
async function run({ firstFault, calls, ...scenario }: Scenario, autoBatch: boolean) {
  const seen = calls.map((): unknown[] => []);
  // A call's key is its index in `calls`.
  const indexOf = ({ path }: SeenRequest): number =>
    Number(Buffer.from(path.split("/").at(-1) ?? "", "base64url").toString());
  const respond = withBatchSupport((one) => {
    const fault = calls[indexOf(one)]?.faults[(seen[indexOf(one)]?.length ?? 0) - 1];
    return fault === undefined ? succeeds(one) : problem(fault);
  });
  await using node = await FakeNode.open((request) => {
    const attemptNumbers = splitBatch(request).map((one) => {
      const { "kv-write-id": id, "kv-attempt": attempt, "content-type": type } = one.headers;
      return seen[indexOf(one)]?.push([one.method, id, attempt, type, one.body.toString()]);
    });
    if (firstFault === undefined || attemptNumbers[0] !== 1) return respond(request);
    // Like the supplied proxies, which know from the method that a single read applies nothing.
    const fields = request.method === "GET" ? { outcome: "not-applied" } : {};
    return firstFault === "reset" ? firstFault : problem(firstFault, fields);
  });
  // With two endpoints, the number of free failovers depends on the order of the calls, unless nothing is retried.
  const endpoints = scenario.hasDeadEndpoint ? [await FakeNode.closedUrl(), node.url] : [node.url];
  const attemptsMax = scenario.hasDeadEndpoint ? 1 : scenario.attemptsMax;
  let ids = 0;
  await using client = new KvClient(
    { endpoints, attemptsMax, autoBatch, timeoutMs: 60_000 },
    { ...recordedSleeps().modules, mintWriteId: () => `w${ids++}` },
  );
  const results = await Promise.all(
    calls.map(({ op }, at) =>
      (op === "put" ? client.put(`${at}`, `é${at}`) : client[op](`${at}`)).catch(errorFieldsOf),
    ),
  );
  return { observed: { results, seen }, isBatched: node.requests.some(isBatch) };
}

function errorFieldsOf(error: unknown): object {
  if (!(error instanceof KvError)) throw error;
  const { code, status, outcome, data, message } = error;
  // The port in the message differs between runs.
  return { code, status, outcome, data, message: message.replace(/:\d+/, "") };
}

test("under random failures, calls have the same results and attempts with and without autoBatch", async () => {
  let batched = 0;
  const property = fc.property(SCENARIO, async (scenario) => {
    const [coalesced, single] = [await run(scenario, true), await run(scenario, false)];
    expect(coalesced.observed).toStrictEqual(single.observed);
    if (coalesced.isBatched) batched += 1;
  });
  await fc.assert(property, { numRuns: 30 });
  expect(batched).toBeGreaterThan(10);
});
