// One client's calls on a key, none of which awaits the one before, against a model of a `strong` bucket.
import { expect, test, vi } from "vitest";
import { Session, type ClientOptions, type PutOptions } from "../../../../src/client/client.ts";
import { problem, WRITTEN, type Reply } from "../../../support/fakes/fake-node.ts";
import { operationsOf, respondTo } from "../model/network.ts";
import { ModelStore } from "../model/store.ts";
import { errorOf } from "../support.ts";
import { VirtualEndpoints, type Arrival } from "./virtual-endpoints.ts";

async function open(options: Partial<ClientOptions> = {}) {
  const store = new ModelStore();
  const serve = (request: Arrival): Reply => respondTo(request, store);
  const net = await VirtualEndpoints.open(serve);
  const kv = net.client([1], options);
  // A response shows the client that the bucket keeps no siblings.
  await net.run(kv.put("first", ""));
  net.requests = [];
  const values = (key = "k") => store.versionsOf(key).map(({ value }) => value);
  const sizes = () => net.requests.map((request) => operationsOf(request).length);
  /** A put under the caller's own write id is never merged. */
  const putEach = (all: readonly string[]) =>
    all.map((value) => kv.put("k", value, { writeId: `w${value}` }));
  return { net, kv, serve, store, values, sizes, putEach };
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => `${at}`);
const pause = (ms: number) => new Promise((resolve) => void setTimeout(resolve, ms));

test("of the puts that wait for a key only the last is sent, and the gets between them see their own", async () => {
  const { net, kv, values, sizes } = await open();
  const calls = ["a", "b", "c"].map(async (value) =>
    Promise.all([kv.put("k", value), kv.get("k")]),
  );
  const pairs = await net.run(Promise.all(calls));
  expect([values(), sizes()]).toEqual([["c"], [1]]);
  expect(pairs.map(([, read]) => read.text())).toEqual(["a", "b", "c"]);
  for (const [{ etag, writeId }, read] of pairs) expect(read).toMatchObject({ etag, writeId });
  const stale = kv.put("k", "d", { ifMatch: pairs[0]?.[0].etag ?? "" });
  expect((await net.run(errorOf(stale))).code).toBe("condition-unmet");
});

test.for<[string, PutOptions]>([
  ["W", { w: "all" }],
  ["TTL", { ttlSeconds: 9 }],
  ["content type", { contentType: "text/html" }],
  ["write id", { writeId: "mine" }],
  ["session", { session: new Session() }],
  ["condition", { ifAbsent: true }],
])("a put with its own %s is not superseded", async ([, options]) => {
  const { net, kv, values } = await open();
  await net.run(Promise.all([kv.put("k", "a", options), kv.put("k", "b")]));
  expect(values()).toEqual(["a", "b"]);
});

test("a get that is made while a put is in flight sees what another client has written since", async () => {
  const { net, kv, store } = await open();
  net.delayMs = () => 100;
  const put = kv.put("k", "ours");
  await net.pass(50);
  store.apply({ op: "put", key: "k", value: "theirs", writeId: "theirs" });
  const [read] = await net.run(Promise.all([kv.get("k"), put]));
  expect(read.text()).toBe("theirs");
});

test("puts in a siblings bucket are not superseded", async () => {
  const { net, kv, sizes } = await open();
  net.serve = () => ({ ...WRITTEN, headers: { ...WRITTEN.headers, "kv-context": "c" } });
  // The client learns of the bucket's new mode only from this response, and sends the superseded put after all.
  await net.run(Promise.all([kv.put("k", "a"), kv.put("k", "b")]));
  await net.run(Promise.all([kv.put("k", "c"), kv.put("k", "d")]));
  expect([net.requests.map(({ body }) => body), sizes()]).toEqual([
    ["b", "a", "c", "d"],
    [1, 1, 1, 1],
  ]);
});

test.for([0, 1, 2])(
  "a put that is too large fails alone, and no get sees it (at %i)",
  async (at) => {
    const { net, kv, serve } = await open({ autoBatch: false });
    net.serve = (request) =>
      request.body.length > 9 ? problem("value-too-large") : serve(request);
    const values = ["a", "b", "c"].with(at, "x".repeat(10));
    const calls = values.flatMap((value) => [
      kv.put("k", value).then(
        () => "ok",
        ({ code }) => code,
      ),
      kv.get("k").then((read) => read.text()),
    ]);
    const expected = ["ok", "a", "ok", "b", "ok", "c"];
    expect(await net.run(Promise.all(calls))).toEqual(
      expected.toSpliced(2 * at, 2, "value-too-large", expected[2 * at - 1] as string),
    );
  },
);

test("if the last put has an unknown outcome, so have those before it, and no get sees a later put", async () => {
  const { net, kv, serve } = await open({ attemptsMax: 1 });
  net.serve = (request) => (request.method === "PUT" ? (serve(request), "reset") : serve(request));
  const failed = [kv.put("k", "a"), kv.get("k"), kv.put("k", "b")].map(errorOf);
  const [read, ...errors] = await net.run(Promise.all([kv.get("k"), ...failed]));
  expect(read.text()).toBe("b");
  expect(errors.map(({ code, outcome }) => `${code} ${outcome}`)).toEqual([
    "write-unknown unknown",
    "read-unavailable not-applied",
    "write-unknown unknown",
  ]);
});

test("a put that is aborted takes no part before it is sent, and ends no other call afterwards", async () => {
  const { net, kv, values } = await open();
  const [early, late] = [new AbortController(), new AbortController()];
  net.delayMs = () => (late.abort(), 1);
  const calls = [
    kv.put("k", "a"),
    kv.put("k", "b", { signal: late.signal }),
    kv.put("k", "c", { signal: early.signal }),
    kv.get("k").then((read) => read.text()),
  ];
  early.abort();
  const ends = await net.run(Promise.allSettled(calls));
  expect(ends.map(({ status }) => status)).toEqual([
    "fulfilled",
    "rejected",
    "rejected",
    "fulfilled",
  ]);
  expect([values(), await calls[3]]).toEqual([["b"], "b"]);
});

test("100,000 puts of one key succeed, although making them takes longer than their timeout", async () => {
  const { net, kv, values } = await open({ timeoutMs: 1_000 });
  const first = kv.put("k", "first");
  const puts = numbers(100_000).map((value) => kv.put("k", value));
  // Time passes, but no timer fires and nothing is sent while the program keeps the event loop busy.
  const now = performance.now.bind(performance);
  vi.spyOn(performance, "now").mockImplementation(() => now() + 5_000);
  await net.run(Promise.all([first, ...puts]));
  expect(values().at(-1)).toBe("99999");
  expect(values().length).toBeLessThan(110);
});

test("writes that cannot be merged travel together, 16 at a time, with the reads after them", async () => {
  const { net, kv, values, sizes, putEach } = await open();
  const puts = putEach(numbers(20));
  const [read] = await net.run(Promise.all([kv.get("k"), kv.delete("k"), ...puts]));
  expect([read.text(), values()]).toEqual(["19", [...numbers(20), undefined]]);
  expect(sizes()).toEqual([1, 16, 4, 1]);
});

test("on a slow disk, fewer writes travel together, and none times out", async () => {
  const { net, sizes, putEach } = await open();
  net.delayMs = (request) => 300 * operationsOf(request).length;
  await net.run(Promise.all(putEach(numbers(40))));
  expect(Math.max(...sizes())).toBeLessThanOrEqual(2);
});

test("after a lost response, each write applies once, and a read sees no later write", async () => {
  const { net, kv, serve, values, putEach } = await open();
  net.serve = (request) => {
    const reply = serve(request);
    return request.method === "POST" ? "reset" : reply;
  };
  const puts = putEach(numbers(4));
  const [read] = await net.run(Promise.all([kv.get("k"), kv.put("k", "4"), ...puts]));
  expect([read.text(), values()]).toEqual(["3", numbers(5)]);
});

test("a write that fails in a batch is retried before those that the node has skipped", async () => {
  const { net, serve, values, putEach } = await open();
  const failed = (code: string, status: number) => ({ status, error: { code } });
  const skipped = failed("operation-skipped", 400);
  const results = [failed("write-unavailable", 503), skipped, skipped];
  net.serve = (request) =>
    request.method === "POST" ? { status: 207, body: JSON.stringify({ results }) } : serve(request);
  await net.run(Promise.all(putEach(numbers(4))));
  expect(values()).toEqual(numbers(4));
});

test("concurrent increments of a counter share one request, and get their own results", async () => {
  const { net, kv, sizes } = await open();
  const quorum = { needed: 2, acked: 2, epoch: 1 };
  const limited = { status: 409, error: { code: "counter-limit", value: 2 } };
  const results = [
    { status: 200, value: "1", quorum },
    { status: 200, value: "2", quorum },
    limited,
  ];
  net.serve = () => ({ status: 207, body: JSON.stringify({ results }) });
  const counts = await net.run(Promise.all(results.map(() => kv.increment("n", { max: 2 }))));
  expect(counts.map(({ kind, value }) => `${kind} ${value}`)).toEqual([
    "counted 1",
    "counted 2",
    "limited 2",
  ]);
  expect([sizes(), net.requests[0]?.url.searchParams.has("ordered")]).toEqual([[3], false]);
});

test.for([{}, { session: new Session() }])(
  "later calls wait for an update, whose function may itself use the key (%o)",
  async (options) => {
    const { net, kv, values } = await open();
    const merge = async (): Promise<string> => {
      await pause(50);
      return `${(await kv.get("k", options)).text()} and more`;
    };
    const calls = [kv.put("k", "some"), kv.update("k", merge, options), kv.delete("k", options)];
    await net.run(Promise.all(calls));
    expect(values()).toEqual(["some", "some and more", undefined]);
  },
);

test("two updates may read each other's keys", async () => {
  const { net, kv, values } = await open();
  const copy = (from: string, to: string) => kv.update(to, async () => (await kv.get(from)).kind);
  await net.run(Promise.all([copy("a", "b"), copy("b", "a")]));
  expect([values("a"), values("b")]).toEqual([["absent"], ["absent"]]);
});

test("a stream takes its place when it has ended, however long it takes, and a Blob when it is put", async () => {
  const { net, kv, values } = await open();
  async function* slow(): AsyncGenerator<string> {
    await pause(20_000);
    yield `${(await kv.get("k")).text()} and more`;
  }
  const calls = [kv.put("k", slow()), kv.put("k", new Blob(["blob"])), kv.put("k", "some")];
  const [read, ms] = await net.timed(kv.get("k"));
  await net.run(Promise.all(calls));
  expect([read.text(), ms < 100]).toEqual(["some", true]);
  expect(values()).toEqual(["blob", "some", "some and more"]);
});

test.for([{}, { session: new Session() }])(
  "a get waits for no update's function, not even for one that awaits that get (%o)",
  async (options) => {
    const { net, kv, values } = await open();
    await net.run(kv.put("k", "old"));
    let cached: Promise<string | undefined> | undefined;
    const load = () => (cached ??= kv.get("k", options).then((read) => read.text()));
    const updates = [1, 2].map((nth) =>
      kv.update("k", async () => `${await load()} ${nth}`, options),
    );
    await net.run(Promise.all([load(), ...updates]));
    expect(values()).toEqual(["old", "old 1", "old 2"]);
  },
);

test("a get sees an earlier update whose async function awaits nothing, and a put behind a slow one", async () => {
  const { net, kv } = await open();
  const quick = [kv.update("k", async () => "quick"), kv.get("k")] as const;
  const slow = [kv.update("k", () => pause(900).then(() => "slow")), kv.put("k", "put")];
  const [[, first], second] = await net.run(
    Promise.all([Promise.all(quick), kv.get("k"), ...slow]),
  );
  expect([first.text(), second.text()]).toEqual(["quick", "put"]);
});

test("nor does it wait for a function through another key's update in the same session", async () => {
  const { net, kv, values } = await open();
  const session = new Session();
  const loaded = Promise.withResolvers<string>();
  const updates = [
    kv.update("a", () => loaded.promise, { session }),
    kv.update("b", () => "b", { session }),
  ];
  loaded.resolve(kv.get("b").then(({ kind }) => kind));
  await net.run(Promise.all(updates));
  expect([values("a"), values("b")]).toEqual([["absent"], ["b"]]);
});

test("aborting a burst on one key ends all its calls, and frees the key", async () => {
  const { net, kv, values } = await open();
  const control = new AbortController();
  const puts = numbers(5_000).map((value) => kv.put("k", value, { signal: control.signal }));
  control.abort();
  await net.run(Promise.allSettled([...puts, kv.put("k", "next")]));
  expect(values()).toEqual(["next"]);
});

test("a full queue refuses the latest updates, not the one that has its turn", async () => {
  const { net, kv } = await open({ waitingMax: 2 });
  const ends = await net.run(
    Promise.allSettled(numbers(5).map((value) => kv.update("k", () => value))),
  );
  expect(ends.map(({ status }) => status === "fulfilled")).toEqual([
    true,
    true,
    true,
    false,
    false,
  ]);
});

test("a queue that is full of other calls refuses an update and a transaction", async () => {
  const { net, kv } = await open({ waitingMax: 1, connectionsMax: 1 });
  const puts = [kv.put("a", ""), kv.put("b", "")];
  const refused = [kv.update("k", () => ""), kv.transact((tx) => tx.get("k"))].map(errorOf);
  const errors = await net.run(Promise.all([...refused, ...puts]));
  expect(errors).toMatchObject([{ code: "overloaded" }, { code: "overloaded" }, {}, {}]);
});

test("a deletePrefix with an invalid prefix fails alone", async () => {
  const { net, kv, values } = await open();
  const calls = [kv.put("k", "a"), errorOf(kv.deletePrefix("\ud800")), kv.put("k", "b")];
  expect(await net.run(Promise.all(calls))).toMatchObject([{}, { code: "key-invalid" }, {}]);
  expect(values().at(-1)).toBe("b");
});

test("the calls of an update's function come after the client's earlier calls on their keys", async () => {
  const { net, kv, values } = await open();
  net.delayMs = ({ method }) => (method === "GET" ? 1 : 100);
  const earlier = [kv.put("a", "1", { writeId: "1" }), kv.put("a", "2", { writeId: "2" })];
  const copy = kv.update("b", async () => (await kv.get("a")).text());
  await net.run(Promise.all([...earlier, copy]));
  expect(values("b")).toEqual(["2"]);
});

/** Fails a put of `k` as `unknown`. @returns the error, and a function that delivers its request after all */
async function abandon({ net, kv, serve }: Awaited<ReturnType<typeof open>>) {
  net.serve = () => "hang";
  const error = await net.run(errorOf(kv.put("k", "late", { timeoutMs: 100 })));
  const [late] = net.requests.splice(0);
  net.serve = serve;
  return { error, arrive: () => serve(late as Arrival) };
}

test.for([problem("bucket-mode-unfit"), { status: 403, body: "<html>" }])(
  "if the bucket or a gateway cannot cancel it, a put that has timed out is repeated before the next put ($status)",
  async (refusal) => {
    const opened = await open();
    const { arrive } = await abandon(opened);
    opened.net.serve = (request) => (request.method === "POST" ? refusal : opened.serve(request));
    await opened.net.run(opened.kv.put("k", "next"));
    arrive();
    expect(opened.values()).toEqual(["late", "next"]);
  },
);

test("otherwise it is cancelled, which keeps another client's write, and its caller can still retry it", async () => {
  const opened = await open();
  const { net, kv, store, values } = opened;
  const { arrive, error } = await abandon(opened);
  store.apply({ op: "put", key: "k", value: "theirs", writeId: "theirs" });
  await net.run(kv.update("k", ([old]) => `${old?.text()} and ours`));
  arrive();
  await net.run(kv.put("k", "late", { writeId: error.data.writeId, isRetry: true }));
  expect(values()).toEqual(["theirs", "theirs and ours", "late"]);
});

test("if it can be neither repeated nor cancelled, the next put fails unsent, but only for a minute", async () => {
  const opened = await open();
  const { net, kv, serve, values } = opened;
  await abandon(opened);
  net.serve = (request) => {
    if (request.method === "POST") return problem("bucket-mode-unfit");
    return request.body === "late" ? "hang" : serve(request);
  };
  expect(await net.run(errorOf(kv.put("k", "next")))).toMatchObject({ outcome: "not-applied" });
  await net.pass(60_000);
  await net.run(kv.put("k", "later"));
  expect(values()).toEqual(["later"]);
});

test("batch() keeps its place, and the order on each key", async () => {
  const { net, kv, serve, values } = await open();
  net.serve = (request) => {
    const reply = serve(request);
    return net.requests.length === 2 ? "reset" : reply;
  };
  const first = kv.put("k", "0");
  const batch = kv.batch([
    { op: "get", key: "k" },
    { op: "put", key: "k", value: "1" },
    { op: "put", key: "other", value: "o" },
    { op: "delete", key: "k" },
  ]);
  const [[read]] = await net.run(Promise.all([batch, first, kv.put("k", "2")]));
  expect([read?.kind === "value" && read.text(), values()]).toEqual([
    "0",
    ["0", "1", undefined, "2"],
  ]);
});

test("batch() skips what follows a failed request, and reports what came before", async () => {
  const { net, kv, serve } = await open();
  net.serve = (request) => (net.requests.length === 2 ? problem("forbidden") : serve(request));
  const results = await net.run(
    kv.batch(numbers(3).map((value) => ({ op: "put", key: "k", value }))),
  );
  expect(results).toMatchObject([
    { kind: "written" },
    { error: { code: "forbidden", outcome: "not-applied" } },
    { error: { code: "operation-skipped", outcome: "not-applied" } },
  ]);
});

test("with ordered: false, a batch that repeats a key waives the order", async () => {
  const { net, kv } = await open({ ordered: false });
  await net.run(Promise.all(numbers(4).map((value) => kv.put("k", value))));
  expect(net.requests.map(({ url }) => url.searchParams.get("ordered"))).toEqual(["false"]);
});
