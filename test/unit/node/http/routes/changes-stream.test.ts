// The change feed as server-sent events. `isCurrent` means that the subscriber has caught up.
import { request, type IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseKey } from "../../../../../src/core/ids.ts";
import type { Version } from "../../../../../src/core/version/version.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import type { KnownUsers } from "../../../../../src/node/http/access/known-users.ts";
import type { Change, ChangesRequest, ChangesResult } from "../../../../../src/ports/operations.ts";
import { fetchFrom, startApi, problemOf } from "../api.ts";
import { eventually } from "../../../../support/eventually.ts";

function change(name: string, n = 1, overrides: Partial<Change> = {}): Change {
  const content = { value: Buffer.from(name), contentType: undefined, contentEncoding: undefined };
  const version = { timestamp: n, actor: 1, writeId: `w${n}`, content } as unknown as Version;
  return { key: parseKey(Buffer.from(name)), version, expired: false, siblings: [], ...overrides };
}

function page(cursor: string, ...changes: readonly Change[]): ChangesResult {
  return { changes, cursor, isCurrent: true };
}

let api: HttpApi | undefined;
afterEach(() => api?.drain());

/** A change feed that returns these pages or errors in order, and then blocks. */
function stubFeed(...responses: readonly (ChangesResult | KvError)[]) {
  const requests: ChangesRequest[] = [];
  const changes = (overrides: ChangesRequest): Promise<ChangesResult> => {
    const response = responses[requests.push(overrides) - 1];
    if (response === undefined) return new Promise(() => {});
    return response instanceof KvError ? Promise.reject(response) : Promise.resolve(response);
  };
  return { requests, operations: { changes } };
}

interface Subscriber {
  readonly response: IncomingMessage;
  /** The text received so far. */
  readonly text: () => string;
  readonly ended: Promise<void>;
}

async function subscribe(path = "/v1/changes/b", headers = {}): Promise<Subscriber> {
  const { host, port } = api?.address ?? {};
  const overrides = { host, port, path, agent: false };
  const sent = request({ ...overrides, headers: { accept: "text/event-stream", ...headers } });
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    sent.once("response", resolve).on("error", reject).end();
  });
  let text = "";
  response.setEncoding("utf8").on("data", (piece: string) => (text += piece));
  const ended = new Promise<void>((resolve) => {
    response.once("close", resolve).on("error", () => {});
  });
  return { response, text: () => text, ended };
}

/** The lines of the stream, with each change's data reduced to its key. */
function linesOf({ text }: Subscriber): readonly string[] {
  return text()
    .split("\n")
    .map((line) => /"key":"(\w+)"/.exec(line)?.[1] ?? line);
}

describe("GET /v1/changes/{bucket} as text/event-stream", () => {
  test("reports once that the feed is partial, waits meanwhile, and then that it is current again", async () => {
    const partial = { isCurrent: false, partial: { isAtEnd: true } };
    const { requests, operations } = stubFeed(
      page("c1"),
      { ...page("c2"), ...partial },
      { ...page("c3", change("a")), ...partial },
      page("c4"),
    );
    api = await startApi({ operations });
    const subscriber = await subscribe();
    await eventually(() =>
      expect(linesOf(subscriber).filter((line) => /^(event|a$)/.test(line))).toEqual([
        "event: current",
        "event: partial",
        "a",
        "event: current",
      ]),
    );
    expect(requests.slice(1).every(({ waitMs }) => waitMs > 0)).toBe(true);
  });

  test("resumes while the feed is partial, and ends once that has lasted 15 s without a break", async () => {
    vi.useFakeTimers({ toFake: ["performance"] });
    onTestFinished(() => void vi.useRealTimers());
    const partial = { ...page("c1"), isCurrent: false, partial: { isAtEnd: true } };
    const feed = stubFeed(partial, partial, page("c2"), partial, partial, partial);
    const changes = (requested: ChangesRequest): Promise<ChangesResult> => {
      vi.advanceTimersByTime(10_000);
      return feed.operations.changes(requested);
    };
    api = await startApi({ operations: { changes } });
    const subscriber = await subscribe("/v1/changes/b?since=c0");
    await subscriber.ended;
    expect(subscriber.text()).toMatch(/event: problem\ndata: {.*"read-unavailable".*}\n\n$/);
    expect(feed.requests[0]?.acceptsPartial).toBe(true);
    expect(feed.requests.map(({ waitMs }) => waitMs / 1_000)).toEqual([0, 15, 5, 15, 15, 5]);
  });

  test("sends one event per change, with the page's cursor as the id of its last event", async () => {
    const { requests, operations } = stubFeed(
      { ...page("c1", change("a"), change("b")), isCurrent: false },
      page("c2", change("c")),
      page("c3"),
    );
    api = await startApi({ operations });
    const subscriber = await subscribe("/v1/changes/b?prefix=x&since=c0");
    await eventually(() => expect(linesOf(subscriber)).toHaveLength(16));
    // "|" is a line break, so "||" ends an event. The empty page c3 sends only a keep-alive comment, ":".
    expect(linesOf(subscriber).join("|")).toBe(
      'retry: 1000|id: c0|a||id: c1|b||id: c2|c||id: c2|event: current|data: {"cursor":"c2"}||:|',
    );
    const { headers } = subscriber.response;
    expect(headers).toMatchObject({
      "content-type": "text/event-stream",
      "x-accel-buffering": "no",
      "cache-control": "no-store",
    });
    expect(requests.map(({ since, waitMs }) => [since, waitMs])).toEqual([
      ["c0", 0],
      // No wait while catching up, so that the client learns immediately when it is current.
      ["c1", 0],
      ["c2", 15_000],
      ["c3", 15_000],
    ]);
  });

  test("uses the start cursor as the first event's id if the client sent no cursor", async () => {
    const { operations } = stubFeed({ ...page("c1", change("a"), change("b")), startCursor: "c0" });
    api = await startApi({ operations });
    const subscriber = await subscribe();
    await eventually(() => expect(linesOf(subscriber).join("|")).toContain("id: c0|a||id: c1|b||"));
  });

  test("resumes from Last-Event-ID, which overrides ?since", async () => {
    const { requests, operations } = stubFeed(page("c8"));
    api = await startApi({ operations });
    await subscribe("/v1/changes/b?since=now", { "last-event-id": "c7" });
    expect(requests[0]?.since).toBe("c7");
  });

  test("does not send the same version of a key twice, except to report that it has expired", async () => {
    const a = change("a");
    const { operations } = stubFeed(
      page("c1", a),
      page("c2", a, change("b")),
      page("c3", change("a", 1, { expired: true })),
    );
    api = await startApi({ operations });
    const subscriber = await subscribe("/v1/changes/b?values");
    await eventually(() => expect(subscriber.text()).toContain("id: c3"));
    const sentKeys = linesOf(subscriber).filter((line) => /^\w$/.test(line));
    expect(sentKeys).toEqual(["a", "b", "a"]);
    expect(subscriber.text()).toMatch(/"value":"a"/);
    expect(subscriber.text()).toMatch(/"expired":true}/);
  });

  test("reports an error as an HTTP status before the stream starts, and as an event afterwards", async () => {
    const tooOld = new KvError("cursor-too-old", "take a new snapshot");
    const { operations } = stubFeed(tooOld, page("c1"), tooOld);
    api = await startApi({ operations });
    const accept = { headers: { accept: "text/event-stream" } };
    expect(await problemOf(await fetchFrom(api, "/v1/changes/b", accept))).toMatchObject({
      status: 410,
      code: "cursor-too-old",
    });
    const subscriber = await subscribe();
    await subscriber.ended;
    expect(subscriber.text()).toMatch(/event: problem\ndata: {.*"code":"cursor-too-old".*}\n\n$/);
  });

  test.each(["read-unavailable", "read-timeout", "starting-or-draining", "overloaded"] as const)(
    "reports a persistent %s as an event with status 200, so that an EventSource reconnects",
    async (code) => {
      vi.useFakeTimers({ toFake: ["performance"] });
      onTestFinished(() => void vi.useRealTimers());
      const changes = (): Promise<ChangesResult> => {
        // Each attempt appears to take 5 s, so the node soon stops retrying.
        vi.advanceTimersByTime(5_000);
        return Promise.reject(new KvError(code, "an outage"));
      };
      api = await startApi({ operations: { changes } });
      const subscriber = await subscribe("/v1/changes/b?since=now", { "last-event-id": "c7" });
      await subscriber.ended;
      expect(subscriber.response.statusCode).toBe(200);
      expect(subscriber.text()).toMatch(
        new RegExp(`^retry: 1000\nid: c7\nevent: problem\ndata: {.*"code":"${code}".*}\n\n$`),
      );
    },
  );

  test("ends the stream if the node begins to drain while it reads the first page", async () => {
    let drained: Promise<void> | undefined;
    const changes = ({ since }: ChangesRequest): Promise<ChangesResult> => {
      drained ??= api?.drain();
      return since === undefined ? Promise.resolve(page("c1")) : new Promise(() => {});
    };
    api = await startApi({ operations: { changes } });
    const subscriber = await subscribe();
    await Promise.all([subscriber.ended, drained]);
    expect(subscriber.response.complete).toBe(true);
  });

  test("retries transient errors from the same cursor", async () => {
    const { requests, operations } = stubFeed(
      new KvError("starting-or-draining", "transient"),
      page("c1"),
      new KvError("read-unavailable", "transient"),
      page("c2", change("a")),
    );
    api = await startApi({ operations });
    const subscriber = await subscribe();
    await eventually(() => expect(subscriber.text()).toContain("id: c2"));
    expect(requests.map(({ since }) => since)).toEqual([undefined, undefined, "c1", "c1", "c2"]);
  });

  test("ends cleanly when the node drains, and a disconnected client does not block the drain", async () => {
    const changes = ({ since }: ChangesRequest): Promise<ChangesResult> =>
      since === undefined ? Promise.resolve(page("c1")) : new Promise(() => {});
    api = await startApi({ operations: { changes } });
    const leaving = await subscribe();
    leaving.response.destroy();
    const subscriber = await subscribe();
    await api.drain();
    await subscriber.ended;
    expect(subscriber.response.complete).toBe(true);
  });

  test("stops sending changes to a user who has lost access", async () => {
    const user = { name: "ada", role: "reader", tokenSha256: undefined } as const;
    let grants = ["read:b"];
    const users = {
      // Pretends that the users file has changed, so that the user is looked up again.
      isCurrent: () => false,
      userOf: () => ({ ...user, grants }),
    } as unknown as KnownUsers;
    const changes = ({ since }: ChangesRequest): Promise<ChangesResult> => {
      if (since !== undefined) grants = ["read:other"];
      return Promise.resolve(page("c1", change(since === undefined ? "before" : "after")));
    };
    api = await startApi({ users, operations: { changes } });
    const subscriber = await subscribe();
    await subscriber.ended;
    expect(subscriber.text()).toContain('"before"');
    expect(subscriber.text()).not.toContain('"after"');
    expect(subscriber.text()).toContain('"code":"forbidden"');
  });

  test("stops fetching pages while the client is not reading", async () => {
    let count = 0;
    const content = Buffer.alloc(200_000, "x");
    const changes = (): Promise<ChangesResult> => {
      count += 1;
      const big = change(`k${count}`, count);
      const version = { ...big.version, content: { value: content } } as unknown as Version;
      return Promise.resolve({ ...page(`c${count}`, { ...big, version }), isCurrent: false });
    };
    api = await startApi({ operations: { changes } });
    const subscriber = await subscribe("/v1/changes/b?values");
    subscriber.response.pause();
    // Wait until the socket buffers are full and the page count stops growing.
    let before = -1;
    await eventually(async () => {
      before = count;
      await sleep(200);
      expect(count).toBe(before);
    });
    expect(count).toBeLessThan(200);
    subscriber.response.resume();
    await eventually(() => expect(count).toBeGreaterThan(before + 50));
    subscriber.response.destroy();
  });

  test.each(["wait", "timeout=5", "limit=3"])(
    "rejects %s, which does not apply to a stream",
    async (query) => {
      api = await startApi({ operations: stubFeed(page("c1")).operations });
      const accept = { headers: { accept: "text/event-stream" } };
      const response = await fetchFrom(api, `/v1/changes/b?${query}`, accept);
      expect(await problemOf(response)).toMatchObject({ status: 400, code: "parameter-invalid" });
    },
  );

  test("sets the CORS header for an allowed origin", async () => {
    const origin = "https://app.example.com";
    const { operations } = stubFeed(page("c1"));
    api = await startApi({ operations, options: { corsOrigins: [origin] } });
    const { response } = await subscribe("/v1/changes/b", { origin });
    expect(response.headers["access-control-allow-origin"]).toBe(origin);
  });
});
