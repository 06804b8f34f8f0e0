// Real nodes export OpenTelemetry spans to a stub collector. A span is written as `ancestor > parent > span @node`.
import { randomBytes } from "node:crypto";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { LISTED_RECORD_BYTES_MAX } from "../../../src/core/listing/listed-values.ts";
import { kvMain } from "../../support/build-of.ts";
import { openCollector, type CollectedSpan, type Collector } from "../../support/collector.ts";
import { previousRelease, needsPreviousReleases } from "../../support/previous-release/release.ts";
import { startCluster, waitConnected, type Cluster } from "../../support/processes/cluster.ts";
import { waitFor } from "../../support/processes/real-kv.ts";

const SENSITIVE = "hunter2";
const CALLER_SPAN = "b7ad6b7169203331";
const TRACE_STATE = `ot=th:8,vendor=${"x".repeat(256)}`;
const PUT = { method: "PUT", body: `${SENSITIVE}-value` };

let collector: Collector;
let cluster: Cluster;

function exportingTo({ url }: Collector): Record<string, string> {
  return {
    OTEL_EXPORTER_OTLP_ENDPOINT: url,
    OTEL_EXPORTER_OTLP_PROTOCOL: "http/json",
    OTEL_TRACES_SAMPLER: "parentbased_always_off",
    OTEL_BSP_SCHEDULE_DELAY: "20",
  };
}

beforeAll(async () => {
  collector = await openCollector();
  cluster = await startCluster({
    nodes: 3,
    // Adds c1, a coordinator-only node, which stores no data.
    coordinators: 1,
    nodeOptions: { slowOperationMs: "1", antiEntropyKeysPerSecond: "0" },
    nodeEnv: () => exportingTo(collector),
  });
  for (const mode of ["siblings", "strong"]) {
    const headers = { "content-type": "application/json" };
    const init = { method: "PUT", headers, body: JSON.stringify({ mode }) };
    await send(urlOf("n1", `buckets/${mode}`), init);
  }
  cluster.node("c1").start();
  await cluster.node("c1").waitReady();
  await waitConnected(cluster.node("c1"));
});

afterAll(async () => {
  await cluster.stop();
  await collector[Symbol.asyncDispose]();
});

function urlOf(node: string, path: string): string {
  return `${cluster.node(node).url}/v1/${path}`;
}

/** Sends a request in a new trace. @returns the trace id */
async function send(url: string, init: RequestInit = {}, flags = "01"): Promise<string> {
  const traceId = randomBytes(16).toString("hex");
  const headers = new Headers(init.headers);
  headers.set("traceparent", `00-${traceId}-${CALLER_SPAN}-${flags}`);
  headers.set("tracestate", TRACE_STATE);
  const response = await fetch(url, { ...init, headers });
  expect(response.status, await response.text()).toBeLessThan(500);
  return traceId;
}

/** Formats each span of the trace as `ancestor > parent > span @node`. */
function pathsOf(traceId: string): readonly string[] {
  const spans = collector.spans().filter((span) => span.traceId === traceId);
  const pathOf = ({ name, parentSpanId }: CollectedSpan): string => {
    if (parentSpanId === CALLER_SPAN) return name;
    const parent = spans.find(({ spanId }) => spanId === parentSpanId);
    return `${parent === undefined ? "?" : pathOf(parent)} > ${name}`;
  };
  return spans.map((span) => `${pathOf(span)} @${String(span.attributes["service.instance.id"])}`);
}

async function expectPaths(traceId: string, ...paths: readonly (string | RegExp)[]): Promise<void> {
  const missing = (): readonly (string | RegExp)[] => {
    const found = pathsOf(traceId);
    return paths.filter(
      (path) => !found.some((one) => (typeof path === "string" ? one === path : path.test(one))),
    );
  };
  await expect.poll(missing, { timeout: 20_000 }).toEqual([]);
}

const WRITE_SPAN_PATH = "PUT /v1/kv/{bucket}/{key} > coordinate write";

test.each([
  ["the node's own HTTP parser", () => PUT],
  // A chunked body makes the node use node:http instead of its own HTTP parser.
  ["node:http", () => ({ ...PUT, body: new Blob([PUT.body]).stream(), duplex: "half" }) as const],
])(
  "a PUT parsed by %s is traced from the caller to each replica's commit queue and fsync",
  async (_, init) => {
    await expectPaths(
      await send(urlOf("n1", `kv/default/${SENSITIVE}`), init()),
      `${WRITE_SPAN_PATH} > timestamp query phase > timestamp query on n1 @n1`,
      `${WRITE_SPAN_PATH} > write phase > write on n1 > fsync @n1`,
      `${WRITE_SPAN_PATH} > write phase > write on n2 > serve write > commit queue @n2`,
      `${WRITE_SPAN_PATH} > write phase > write on n3 > serve write > fsync @n3`,
    );
  },
);

test.each([
  ["siblings", "write"],
  ["strong", "accept"],
])(
  "a write to a %s bucket stays in one trace when a coordinator-only node forwards it to a replica",
  async (bucket, phase) => {
    const forwarded = "^PUT .* > forward on n\\d > serve forward";
    await expectPaths(
      await send(urlOf("c1", `kv/${bucket}/${SENSITIVE}`), PUT),
      /^PUT .* > coordinate write @c1/,
      new RegExp(`${forwarded} > ${phase} phase > ${phase} on n\\d > serve ${phase} > fsync`),
    );
  },
);

test("the trace of a listing includes the separate reads of large values", async () => {
  const body = "x".repeat(LISTED_RECORD_BYTES_MAX + 1);
  await send(urlOf("n1", `kv/default/${SENSITIVE}-listed`), { method: "PUT", body });
  await expectPaths(
    await send(urlOf("n2", `kv/default/?prefix=${SENSITIVE}&values`)),
    /^GET \/v1\/kv\/\{bucket\}\/ > coordinate list > list phase > list on n\d > serve list/,
    /^GET .* > coordinate read > read phase/,
  );
});

/** Sends a batch of 100 operations to n1. @returns the spans of the request and of its operations */
async function traceBatch(
  operation: Record<string, string>,
): Promise<{ request: CollectedSpan; operations: readonly CollectedSpan[] }> {
  const operations = Array.from({ length: 100 }, (_, i) => ({
    ...operation,
    key: `${SENSITIVE}${i}`,
  }));
  const headers = { "content-type": "application/json" };
  const body = JSON.stringify({ operations });
  const traceId = await send(urlOf("n1", "batch"), { method: "POST", headers, body });
  const childrenOf = (parent: string): readonly CollectedSpan[] =>
    collector.spans().filter((span) => span.traceId === traceId && span.parentSpanId === parent);
  const request = await waitFor("the request's span", () => childrenOf(CALLER_SPAN)[0]);
  return { request, operations: childrenOf(request.spanId) };
}

test("a transaction on a coordinator-only node has a span for each step", async () => {
  const operations = ["a", "b"].map((key) => ({ op: "delete", bucket: "strong", key }));
  const init = { method: "POST", body: JSON.stringify({ operations }) };
  // A new cluster takes a moment to enable transactions.
  await waitFor(
    "a commit",
    async () => (await fetch(urlOf("c1", "transaction"), init)).ok || undefined,
  );
  const steps = ["lock", "commit", "release"];
  await expectPaths(
    await send(urlOf("c1", "transaction"), init),
    ...steps.map(
      (step) =>
        new RegExp(`^POST /v1/transaction > coordinate transaction > ${step} step > forward`),
    ),
  );
});

test("100 reads of a batch that are coordinated together share one span", async () => {
  const { operations } = await traceBatch({ op: "get", bucket: "default" });
  expect(operations).toMatchObject([
    { name: "coordinate read", attributes: { "db.operation.batch.size": 100 } },
  ]);
});

test("a batch of 100 separately coordinated writes gets 64 spans, and reports the other 36 as omitted", async () => {
  // Values above 16 KiB are not grouped.
  const value = SENSITIVE.padEnd(17_000);
  const { request } = await traceBatch({ op: "put", bucket: "siblings", value });
  expect(request.attributes).toMatchObject({
    "quorate.omitted_spans": 36,
    "http.response.status_code": 207,
  });
});

test("a request that the caller did not sample has no spans, but its log line has the trace id", async () => {
  const traceId = await waitFor("a slow write", async () => {
    // The trace flags "00" mean not sampled. A write is logged only if it is slow (slowOperationMs).
    const sent = await send(urlOf("n2", "kv/default/unsampled"), PUT, "00");
    return cluster.node("n2").log().includes(`"traceId":"${sent}","spanId":"${CALLER_SPAN}"`)
      ? sent
      : undefined;
  });
  // Once a later request's spans have arrived, those of the unsampled request would have too.
  await expectPaths(await send(urlOf("n2", "kv/default/sampled"), PUT), `${WRITE_SPAN_PATH} @n2`);
  expect(pathsOf(traceId)).toEqual([]);
});

test("the log line of a sampled request names its span", async () => {
  const spanId = await waitFor("a slow write", async () => {
    const sent = await send(urlOf("n3", "kv/default/logged"), PUT);
    return new RegExp(`"traceId":"${sent}","spanId":"(\\w+)","durationMs"`).exec(
      cluster.node("n3").log(),
    )?.[1];
  });
  const span = await waitFor("the span", () =>
    collector.spans().find((one) => one.spanId === spanId),
  );
  expect(span.name).toBe("coordinate write");
});

test("the span of a hedged request has '(hedged)' in its name", async () => {
  const hedged = /read phase > read on n\d \(hedged\) > serve read/;
  // The coordinator prefers either peer, so pause them in turn.
  let turn = 0;
  const path = await waitFor("a hedged request", async () => {
    const paused = cluster.node(`n${2 + (turn++ % 2)}`);
    paused.pause();
    const traceId = await send(urlOf("n1", `kv/default/${SENSITIVE}-${turn}`)).finally(() =>
      paused.resume(),
    );
    await expectPaths(traceId, /^GET .* > serve (read|digest) /);
    return pathsOf(traceId).find((one) => hedged.test(one));
  });
  expect(path).toMatch(/^GET/);
});

test("read repair is traced to the stale replica's fsync", async () => {
  await cluster.node("n3").stop();
  await send(urlOf("n1", `kv/default/${SENSITIVE}-stale`), PUT);
  // The coordinator loses its hint, and anti-entropy is off, so only the read repairs the key.
  await cluster.node("n1").kill();
  await cluster.recoverNodes();
  const traceId = await send(urlOf("n1", `kv/default/${SENSITIVE}-stale?r=3`));
  await expectPaths(
    traceId,
    /^GET .* > read repair phase > read repair on n3 > serve repair > fsync @n3/,
  );
});

test("every span from the tests above has the caller's tracestate", () => {
  expect(new Set(collector.spans().map(({ traceState }) => traceState))).toEqual(
    new Set([TRACE_STATE]),
  );
});

test("no export from the tests above contains a key or a value", () => {
  expect(collector.spans().length).toBeGreaterThan(100);
  for (const { body } of collector.exports) expect(String(body)).not.toContain(SENSITIVE);
});

describe.skipIf(!needsPreviousReleases())(
  "in a cluster with one node of the previous release",
  () => {
    test("a trace continues to and from the old node", async () => {
      const [previous, current] = [previousRelease().main, kvMain(undefined)];
      await using mixed = await startCluster({
        nodes: 3,
        nodeEnv: () => exportingTo(collector),
        main: (id) => (id === "n3" ? previous : current),
      });
      for (const [from, to] of [
        ["n1", "n3"],
        ["n3", "n1"],
      ] as const) {
        const traceId = await send(`${mixed.node(from).url}/v1/kv/default/k?w=3`, PUT);
        const served = ["n2", to].map(
          (id) => `${WRITE_SPAN_PATH} > write phase > write on ${id} > serve write @${id}`,
        );
        await expectPaths(traceId, ...served);
      }
    });
  },
);
