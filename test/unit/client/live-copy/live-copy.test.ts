import { expect, test } from "vitest";
import { KvClient, type LiveChange } from "../../../../src/client/client.ts";
import { eventually } from "../../../support/eventually.ts";
import { FakeNode, found, problem, type Reply } from "../../../support/fakes/fake-node.ts";
import { recordedSleeps } from "../support.ts";

const code = (name: string): unknown => expect.objectContaining({ code: name });

/** @param values undefined for a delete */
function page(
  values: Record<string, string | undefined>,
  state: object = { current: true },
): Reply {
  const changes = Object.entries(values).map(([key, value]) =>
    value === undefined ? { key, deleted: true } : { key, value, etag: value },
  );
  return found(JSON.stringify({ changes, cursor: "c", ...state }));
}

/** A node that holds each request until the test has a response for it, and a client whose clock the test sets. */
async function open() {
  const waiting: ((reply: Reply) => void)[] = [];
  const node = await FakeNode.open(() => new Promise<Reply>((resolve) => waiting.push(resolve)));
  const clock = { ms: 0 };
  const modules = { ...recordedSleeps().modules, now: () => clock.ms };
  const client = new KvClient({ endpoints: [node.url] }, modules);
  const untilAsked = () => eventually(() => expect(waiting).toHaveLength(1));
  const respond = async (reply: Reply): Promise<void> => {
    await untilAsked();
    waiting.shift()?.(reply);
  };
  return {
    client,
    clock,
    node,
    respond,
    /** Resolves when the copy has applied the response. */
    serve: (reply: Reply) => respond(reply).then(untilAsked),
    [Symbol.asyncDispose]: () => client.close().then(() => node[Symbol.asyncDispose]()),
  };
}

test("a copy shows nothing until it is complete, and then reports each change once", async () => {
  await using fixture = await open();
  const { client, serve } = fixture;
  const changes: LiveChange<number>[] = [];
  const copy = client.jsonBucket<number>("b").liveCopy({ onChange: (it) => changes.push(it) });
  await serve(page({ a: "1" }, { current: false }));
  await serve(page({ b: "2" }, { current: false, partial: true }));
  expect(() => copy.get("a")).toThrow(code("copy-stale"));
  expect([copy.status.state, copy.currentAsOf]).toEqual(["partial", undefined]);
  await serve(page({}));
  await copy.ready;
  expect([copy.get("a"), copy.get("c"), copy.size, changes]).toEqual([1, undefined, 2, []]);
  await serve(page({ a: "1", b: undefined, c: "3", never: undefined }));
  expect(changes).toEqual([
    { key: "b", value: undefined },
    { key: "c", value: 3 },
  ]);
  expect(Object.fromEntries(copy)).toEqual({ a: 1, c: 3 });
});

test("after cursor-too-old, a copy shows its old keys until it has all new ones, and reports the difference", async () => {
  await using fixture = await open();
  const { client, node, serve } = fixture;
  const events: unknown[] = [];
  const copy = client.jsonBucket("b").liveCopy({
    onChange: ({ key, value }) => events.push([key, value]),
    onStatus: ({ state }) => events.push(state),
  });
  await serve(page({ same: "1", changed: "1", gone: "1" }));
  await serve(problem("cursor-too-old"));
  expect(node.requests.at(-1)?.query.has("since")).toBe(false);
  await serve(page({ changed: "2" }, { current: false }));
  expect(Object.fromEntries(copy)).toEqual({ same: 1, changed: 1, gone: 1 });
  await serve(page({ same: "1" }));
  expect(Object.fromEntries(copy)).toEqual({ same: 1, changed: 2 });
  expect(events).toEqual(["current", "behind", "current", ["gone", undefined], ["changed", 2]]);
});

test("with staleMsMax, reads throw from that long after the request of the last current page, until the next one", async () => {
  await using fixture = await open();
  const { client, clock, serve } = fixture;
  const copy = client.liveCopy("b", { staleMsMax: 800_000 });
  const read = () => copy.get("a")?.text();
  await serve(page({ a: "1" }));
  clock.ms = 800_000;
  await serve(page({ a: "2" }));
  expect(read()).toBe("2");
  clock.ms = 800_001;
  await serve(page({ a: "3" }, { current: false, partial: true }));
  expect(read).toThrow(/last confirmed \d+ ms ago, and staleMsMax is 800000 \(state: partial\)/);
  await serve(page({}));
  expect(read()).toBe("3");
});

test("a low staleMsMax shortens the long polls, so that a healthy copy stays within it", async () => {
  await using fixture = await open();
  fixture.client.liveCopy("b", { staleMsMax: 8_000 });
  await fixture.serve(page({}));
  expect(fixture.node.requests.at(-1)?.query.get("timeout")).toBe("2250");
});

test("without staleMsMax, a copy serves its last values through an outage of a day", async () => {
  await using fixture = await open();
  const copy = fixture.client.liveCopy("b");
  await fixture.serve(page({ a: "1" }));
  fixture.clock.ms = 86_400_000;
  await fixture.serve(problem("read-unavailable"));
  expect([copy.status.state, copy.get("a")?.text()]).toEqual(["retrying", "1"]);
});

test("a copy may be rewritten for ever within bytesMax, and ends when it exceeds that", async () => {
  await using fixture = await open();
  const { client, respond, serve } = fixture;
  const copy = client.liveCopy("b", { bytesMax: 2 * 514 });
  await serve(page({ a: "1", b: "1" }));
  await serve(page({ c: "1", a: "2", b: undefined }));
  expect(copy.size).toBe(2);
  await respond(page({ a: "22" }));
  await eventually(() => expect(copy.status.state).toBe("ended"));
  expect(() => copy.get("c")).toThrow(code("copy-too-large"));
});

test("a permanent failure rejects `ready`, and closing ends a copy", async () => {
  await using fixture = await open();
  const { client, respond, serve } = fixture;
  const refused = client.liveCopy("b");
  await respond(problem("changes-off"));
  await expect(refused.ready).rejects.toEqual(code("changes-off"));
  const copy = client.liveCopy("b");
  await serve(page({}));
  copy.close();
  expect(() => [...copy]).toThrow("is closed");
  const [aborted, last] = [
    client.liveCopy("b", { signal: AbortSignal.abort(1) }),
    client.liveCopy("b"),
  ];
  await client.close();
  await expect(aborted.ready).rejects.toBe(1);
  await expect(last.ready).rejects.toThrow("the client is closed");
});

test("a value that is not JSON affects only its own key, which onInvalid leaves out", async () => {
  await using strict = await open();
  await using lenient = await open();
  const copy = strict.client.jsonBucket("b").liveCopy();
  const skipping = lenient.client.jsonBucket("b", { onInvalid: () => {} }).liveCopy();
  for (const { serve } of [strict, lenient]) await serve(page({ good: "1", bad: "{" }));
  expect(copy.get("good")).toBe(1);
  expect(() => copy.get("bad")).toThrow("is not JSON");
  expect([...skipping]).toEqual([["good", 1]]);
});

test("keys may be bytes, and a key outside the prefix or a wrong option throws", async () => {
  await using fixture = await open();
  const { client, serve } = fixture;
  const copy = client.liveCopy("b", { prefix: "a" });
  const changes = [
    { key64: "Yf8", value64: "/w==", etag: "1" },
    { key: "aÿ", value: "text", etag: "1" },
  ];
  await serve(found(JSON.stringify({ changes, cursor: "c", current: true })));
  expect(copy.get(new Uint8Array([0x61, 0xff]))).toMatchObject({ value: { length: 1 } });
  expect(copy.get(Buffer.from("aÿ"))?.text()).toBe("text");
  expect(copy.get("ab")).toBeUndefined();
  expect(() => copy.get("b")).toThrow(RangeError);
  for (const wrong of [{ staleMsMax: 30 }, { bytesMax: 0 }, { onChange: 1 }, { since: "now" }])
    expect(() => client.liveCopy("b", wrong as object)).toThrow(TypeError);
});
