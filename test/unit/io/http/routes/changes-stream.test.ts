// The change feed as server-sent events. `isCurrent` means that the subscriber has caught up.
import { request } from "node:http";
import type { IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseKey } from "../../../../../src/core/ids.ts";
import type { Version } from "../../../../../src/core/version/version.ts";
import type { HttpApi } from "../../../../../src/node/io/http/http-api.ts";
import type { KnownUsers } from "../../../../../src/node/io/http/known-users.ts";
import type { Change, ChangesRequest, ChangesResult } from "../../../../../src/ports/operations.ts";
import { fetchFrom, openApi, statusOf } from "../api.ts";
import { eventually } from "../../../../support/eventually.ts";

function change(name: string, n = 1, about: Partial<Change> = {}): Change {
  const content = { value: Buffer.from(name), contentType: undefined, contentEncoding: undefined };
  const version = { timestamp: n, actor: 1, writeId: `w${n}`, content } as unknown as Version;
  return { key: parseKey(Buffer.from(name)), version, expired: false, siblings: [], ...about };
}

function page(cursor: string, ...changes: readonly Change[]): ChangesResult {
  return { changes, cursor, isCurrent: true };
}

let api: HttpApi | undefined;
afterEach(() => api?.drain());

/** A change feed that returns these pages or errors in order, and then blocks. */
function stubFeed(...responses: readonly (ChangesResult | KvError)[]) {
  const asked: ChangesRequest[] = [];
  const changes = (about: ChangesRequest): Promise<ChangesResult> => {
    const answer = responses[asked.push(about) - 1];
    if (answer === undefined) return new Promise(() => {});
    return answer instanceof KvError ? Promise.reject(answer) : Promise.resolve(answer);
  };
  return { asked, operations: { changes } };
}

interface Subscriber {
  readonly answer: IncomingMessage;
  /** The text received so far. */
  readonly text: () => string;
  readonly ended: Promise<void>;
}

async function subscribe(path = "/v1/changes/b", headers = {}): Promise<Subscriber> {
  const { host, port } = api?.address ?? {};
  const about = { host, port, path, agent: false };
  const sent = request({ ...about, headers: { accept: "text/event-stream", ...headers } });
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    sent.once("response", resolve).on("error", reject).end();
  });
  let text = "";
  answer.setEncoding("utf8").on("data", (piece: string) => (text += piece));
  const ended = new Promise<void>((resolve) => {
    answer.once("close", resolve).on("error", () => {});
  });
  return { answer, text: () => text, ended };
}

/** The lines of the stream, with each change's data reduced to its key. */
function linesOf({ text }: Subscriber): readonly string[] {
  return text()
    .split("\n")
    .map((line) => /"key":"(\w+)"/.exec(line)?.[1] ?? line);
}

describe("GET /v1/changes/{bucket} as text/event-stream", () => {
  test("sends one event per change, with the page's cursor as the id of its last event", async () => {
    const { asked, operations } = stubFeed(
      { ...page("c1", change("a"), change("b")), isCurrent: false },
      page("c2", change("c")),
      page("c3"),
    );
    api = await openApi({ operations });
    const subscriber = await subscribe("/v1/changes/b?prefix=x&since=c0");
    await eventually(() => expect(linesOf(subscriber)).toHaveLength(16));
    expect(linesOf(subscriber).join("|")).toBe(
      'retry: 1000|id: c0|a||id: c1|b||id: c2|c||id: c2|event: current|data: {"cursor":"c2"}||:|',
    );
    const { headers } = subscriber.answer;
    expect(headers).toMatchObject({
      "content-type": "text/event-stream",
      "x-accel-buffering": "no",
      "cache-control": "no-store",
    });
    expect(asked.map(({ since, waitMs }) => [since, waitMs])).toEqual([
      ["c0", 0],
      // No wait while catching up, so that the client learns immediately when it is current.
      ["c1", 0],
      ["c2", 15_000],
      ["c3", 15_000],
    ]);
  });

  test("uses the start cursor as the first event's id if the client sent no cursor", async () => {
    const { operations } = stubFeed({ ...page("c1", change("a"), change("b")), startCursor: "c0" });
    api = await openApi({ operations });
    const subscriber = await subscribe();
    await eventually(() => expect(linesOf(subscriber).join("|")).toContain("id: c0|a||id: c1|b||"));
  });

  test("resumes from Last-Event-ID, which overrides ?since", async () => {
    const { asked, operations } = stubFeed(page("c8"));
    api = await openApi({ operations });
    await subscribe("/v1/changes/b?since=now", { "last-event-id": "c7" });
    expect(asked[0]?.since).toBe("c7");
  });

  test("does not resend a version it has just sent, but reports its expiry", async () => {
    const a = change("a");
    const { operations } = stubFeed(
      page("c1", a),
      page("c2", a, change("b")),
      page("c3", change("a", 1, { expired: true })),
    );
    api = await openApi({ operations });
    const subscriber = await subscribe("/v1/changes/b?values");
    await eventually(() => expect(subscriber.text()).toContain("id: c3"));
    const sentKeys = linesOf(subscriber).filter((line) => /^\w$/.test(line));
    expect(sentKeys).toEqual(["a", "b", "a"]);
    expect(subscriber.text()).toMatch(/"value":"a"/);
    expect(subscriber.text()).toMatch(/"expired":true}/);
  });

  test("reports an initial error as an HTTP status, and a later one as an event", async () => {
    const tooOld = new KvError("cursor-too-old", "take a new snapshot");
    const { operations } = stubFeed(tooOld, page("c1"), tooOld);
    api = await openApi({ operations });
    const accept = { headers: { accept: "text/event-stream" } };
    expect(await statusOf(await fetchFrom(api, "/v1/changes/b", accept))).toMatchObject({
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
        vi.advanceTimersByTime(5_000);
        return Promise.reject(new KvError(code, "an outage"));
      };
      api = await openApi({ operations: { changes } });
      const subscriber = await subscribe("/v1/changes/b?since=now", { "last-event-id": "c7" });
      await subscriber.ended;
      expect(subscriber.answer.statusCode).toBe(200);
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
    api = await openApi({ operations: { changes } });
    const subscriber = await subscribe();
    await Promise.all([subscriber.ended, drained]);
    expect(subscriber.answer.complete).toBe(true);
  });

  test("retries transient errors from the same cursor", async () => {
    const { asked, operations } = stubFeed(
      new KvError("starting-or-draining", "a moment"),
      page("c1"),
      new KvError("read-unavailable", "a moment"),
      page("c2", change("a")),
    );
    api = await openApi({ operations });
    const subscriber = await subscribe();
    await eventually(() => expect(subscriber.text()).toContain("id: c2"));
    expect(asked.map(({ since }) => since)).toEqual([undefined, undefined, "c1", "c1", "c2"]);
  });

  test("ends cleanly when the node drains, and a disconnected client does not block the drain", async () => {
    const changes = ({ since }: ChangesRequest): Promise<ChangesResult> =>
      since === undefined ? Promise.resolve(page("c1")) : new Promise(() => {});
    api = await openApi({ operations: { changes } });
    const leaving = await subscribe();
    leaving.answer.destroy();
    const subscriber = await subscribe();
    await api.drain();
    await subscriber.ended;
    expect(subscriber.answer.complete).toBe(true);
  });

  test("stops sending changes to a user who has lost access", async () => {
    const user = { name: "ada", role: "reader", tokenSha256: undefined } as const;
    let buckets = new Set(["b"]);
    const users = {
      isCurrent: () => false,
      userOf: () => ({ ...user, buckets }),
    } as unknown as KnownUsers;
    const changes = ({ since }: ChangesRequest): Promise<ChangesResult> => {
      if (since !== undefined) buckets = new Set(["other"]);
      return Promise.resolve(page("c1", change(since === undefined ? "before" : "after")));
    };
    api = await openApi({ users, operations: { changes } });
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
    api = await openApi({ operations: { changes } });
    const subscriber = await subscribe("/v1/changes/b?values");
    subscriber.answer.pause();
    // Wait until the socket buffers are full and the page count stops growing.
    let before = -1;
    await eventually(async () => {
      before = count;
      await sleep(200);
      expect(count).toBe(before);
    });
    expect(count).toBeLessThan(200);
    subscriber.answer.resume();
    await eventually(() => expect(count).toBeGreaterThan(before + 50));
    subscriber.answer.destroy();
  });

  test.each(["wait", "timeout=5", "limit=3"])(
    "rejects %s, which does not apply to a stream",
    async (query) => {
      api = await openApi({ operations: stubFeed(page("c1")).operations });
      const accept = { headers: { accept: "text/event-stream" } };
      const answer = await fetchFrom(api, `/v1/changes/b?${query}`, accept);
      expect(await statusOf(answer)).toMatchObject({ status: 400, code: "parameter-invalid" });
    },
  );

  test("sets the CORS header for an allowed origin", async () => {
    const origin = "https://app.example.com";
    const { operations } = stubFeed(page("c1"));
    api = await openApi({ operations, options: { corsOrigins: [origin] } });
    const { answer } = await subscribe("/v1/changes/b", { origin });
    expect(answer.headers["access-control-allow-origin"]).toBe(origin);
  });
});
