import {
  context,
  createTraceState,
  INVALID_SPAN_CONTEXT,
  ROOT_CONTEXT,
  trace,
  type SpanContext,
} from "@opentelemetry/api";
import { StackContextManager } from "@opentelemetry/sdk-trace";
import { afterEach, expect, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { FakeNode, storesValues } from "../../../support/fakes/fake-node.ts";

const SPAN = { traceId: "a".repeat(32), spanId: "b".repeat(16), traceFlags: 1 };

afterEach(() => context.disable());

/** Sends one read inside the span and one outside it. @returns the header's value in each */
async function sentHeaders(span: SpanContext, header = "traceparent"): Promise<readonly unknown[]> {
  await using node = await FakeNode.open(storesValues());
  await using client = new KvClient({ endpoints: node.url });
  context.setGlobalContextManager(new StackContextManager().enable());
  await context.with(trace.setSpanContext(ROOT_CONTEXT, span), () => client.get("k"));
  await client.get("k");
  return node.requests.map(({ headers }) => headers[header]);
}

test("the client sends a traceparent header only while a span is active", async () => {
  expect(await sentHeaders(SPAN)).toEqual([`00-${SPAN.traceId}-${SPAN.spanId}-01`, undefined]);
});

test.each([
  ["th:8", "ot=th:8"],
  ["a\nb", undefined],
])(
  "the client sends a tracestate header only if the span's trace state is valid (%j gives %j)",
  async (value, header) => {
    const traceState = createTraceState().set("ot", value);
    expect(await sentHeaders({ ...SPAN, traceState }, "tracestate")).toEqual([header, undefined]);
  },
);

test("the client sends an unsampled span with trace flags 00, and does not send an invalid span", async () => {
  expect((await sentHeaders({ ...SPAN, traceFlags: 0 }))[0]).toMatch(/-00$/);
  expect(await sentHeaders(INVALID_SPAN_CONTEXT)).toEqual([undefined, undefined]);
});

test("a trace state that would exceed the header limit loses its oldest entries", async () => {
  const traceState = createTraceState().set("old", "x".repeat(20_000)).set("new", "1");
  expect(await sentHeaders({ ...SPAN, traceState }, "tracestate")).toEqual(["new=1", undefined]);
});
