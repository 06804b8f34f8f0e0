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
  const version = { stamp: n, actor: 1, writeId: `w${n}`, content } as unknown as Version;
  return { key: parseKey(Buffer.from(name)), version, expired: false, siblings: [], ...about };
}

function page(cursor: string, ...changes: readonly Change[]): ChangesResult {
  return { changes, cursor, isCurrent: true };
}

let api: HttpApi | undefined;
afterEach(() => api?.drain());

/** Gives these answers one after the other; then nothing changes any more. */
function tells(...answers: readonly (ChangesResult | KvError)[]) {
  const asked: ChangesRequest[] = [];
  const changes = (about: ChangesRequest): Promise<ChangesResult> => {
    const answer = answers[asked.push(about) - 1];
    if (answer === undefined) return new Promise(() => {});
    return answer instanceof KvError ? Promise.reject(answer) : Promise.resolve(answer);
  };
  return { asked, operations: { changes } };
}

interface Follower {
  readonly answer: IncomingMessage;
  /** What has come so far. */
  readonly text: () => string;
  readonly ended: Promise<void>;
}

async function follow(path = "/v1/changes/b", headers = {}): Promise<Follower> {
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

/** Lines of the events, without the data of changes but for their keys. */
function linesOf({ text }: Follower): readonly string[] {
  return text()
    .split("\n")
    .map((line) => /"key":"(\w+)"/.exec(line)?.[1] ?? line);
}

describe("GET /v1/changes/{bucket} as text/event-stream", () => {
  test("sends an event for each change, the last of an answer with its cursor, and no empty line beside", async () => {
    const { asked, operations } = tells(
      { ...page("c1", change("a"), change("b")), isCurrent: false },
      page("c2", change("c")),
      page("c3"),
    );
    api = await openApi({ operations });
    const follower = await follow("/v1/changes/b?prefix=x&since=c0");
    await eventually(() => expect(linesOf(follower)).toHaveLength(16));
    expect(linesOf(follower).join("|")).toBe(
      'retry: 1000|id: c0|a||id: c1|b||id: c2|c||id: c2|event: current|data: {"cursor":"c2"}||:|',
    );
    const { headers } = follower.answer;
    expect(headers).toMatchObject({
      "content-type": "text/event-stream",
      "x-accel-buffering": "no",
      "cache-control": "no-store",
    });
    expect(asked.map(({ since, waitMs }) => [since, waitMs])).toEqual([
      ["c0", 0],
      // There may be nothing behind them, which the client is told without delay.
      ["c1", 0],
      ["c2", 15_000],
      ["c3", 15_000],
    ]);
  });

  test("gives the first event of a stream without a cursor the start cursor as its id", async () => {
    const { operations } = tells({ ...page("c1", change("a"), change("b")), startCursor: "c0" });
    api = await openApi({ operations });
    const follower = await follow();
    await eventually(() => expect(linesOf(follower).join("|")).toContain("id: c0|a||id: c1|b||"));
  });

  test("goes on behind the event that the client had last", async () => {
    const { asked, operations } = tells(page("c8"));
    api = await openApi({ operations });
    await follow("/v1/changes/b?since=now", { "last-event-id": "c7" });
    expect(asked[0]?.since).toBe("c7");
  });

  test("does not repeat what it has just sent, but tells when it expires", async () => {
    const a = change("a");
    const { operations } = tells(
      page("c1", a),
      page("c2", a, change("b")),
      page("c3", change("a", 1, { expired: true })),
    );
    api = await openApi({ operations });
    const follower = await follow("/v1/changes/b?values");
    await eventually(() => expect(follower.text()).toContain("id: c3"));
    const told = linesOf(follower).filter((line) => /^\w$/.test(line));
    expect(told).toEqual(["a", "b", "a"]);
    expect(follower.text()).toMatch(/"value":"a"/);
    expect(follower.text()).toMatch(/"expired":true}/);
  });

  test("has a status for what fails at once, and an event for what fails later", async () => {
    const tooOld = new KvError("cursor-too-old", "begin anew");
    const { operations } = tells(tooOld, page("c1"), tooOld);
    api = await openApi({ operations });
    const accept = { headers: { accept: "text/event-stream" } };
    expect(await statusOf(await fetchFrom(api, "/v1/changes/b", accept))).toMatchObject({
      status: 410,
      code: "cursor-too-old",
    });
    const follower = await follow();
    await follower.ended;
    expect(follower.text()).toMatch(/event: problem\ndata: {.*"code":"cursor-too-old".*}\n\n$/);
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
      const follower = await follow("/v1/changes/b?since=now", { "last-event-id": "c7" });
      await follower.ended;
      expect(follower.answer.statusCode).toBe(200);
      expect(follower.text()).toMatch(
        new RegExp(`^retry: 1000\nid: c7\nevent: problem\ndata: {.*"code":"${code}".*}\n\n$`),
      );
    },
  );

  test("ends if the node began to drain while it made the first page", async () => {
    let drained: Promise<void> | undefined;
    const changes = ({ since }: ChangesRequest): Promise<ChangesResult> => {
      drained ??= api?.drain();
      return since === undefined ? Promise.resolve(page("c1")) : new Promise(() => {});
    };
    api = await openApi({ operations: { changes } });
    const follower = await follow();
    await Promise.all([follower.ended, drained]);
    expect(follower.answer.complete).toBe(true);
  });

  test("outlives what passes by itself", async () => {
    const { asked, operations } = tells(
      new KvError("starting-or-draining", "a moment"),
      page("c1"),
      new KvError("read-unavailable", "a moment"),
      page("c2", change("a")),
    );
    api = await openApi({ operations });
    const follower = await follow();
    await eventually(() => expect(follower.text()).toContain("id: c2"));
    expect(asked.map(({ since }) => since)).toEqual([undefined, undefined, "c1", "c1", "c2"]);
  });

  test("ends with the node, and with the client", async () => {
    const changes = ({ since }: ChangesRequest): Promise<ChangesResult> =>
      since === undefined ? Promise.resolve(page("c1")) : new Promise(() => {});
    api = await openApi({ operations: { changes } });
    const leaving = await follow();
    leaving.answer.destroy();
    const follower = await follow();
    await api.drain();
    await follower.ended;
    expect(follower.answer.complete).toBe(true);
  });

  test("tells nothing more to a user who has lost access", async () => {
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
    const follower = await follow();
    await follower.ended;
    expect(follower.text()).toContain('"before"');
    expect(follower.text()).not.toContain('"after"');
    expect(follower.text()).toContain('"code":"forbidden"');
  });

  test("waits for a client that reads slowly, with one piece in memory", async () => {
    let count = 0;
    const content = Buffer.alloc(200_000, "x");
    const changes = (): Promise<ChangesResult> => {
      count += 1;
      const big = change(`k${count}`, count);
      const version = { ...big.version, content: { value: content } } as unknown as Version;
      return Promise.resolve({ ...page(`c${count}`, { ...big, version }), isCurrent: false });
    };
    api = await openApi({ operations: { changes } });
    const follower = await follow("/v1/changes/b?values");
    follower.answer.pause();
    // It fills the buffers of both sockets first.
    let before = -1;
    await eventually(async () => {
      before = count;
      await sleep(200);
      expect(count).toBe(before);
    });
    expect(count).toBeLessThan(200);
    follower.answer.resume();
    await eventually(() => expect(count).toBeGreaterThan(before + 50));
    follower.answer.destroy();
  });

  test.each(["wait", "timeout=5", "limit=3"])("refuses %s: a stream has no end", async (query) => {
    api = await openApi({ operations: tells(page("c1")).operations });
    const accept = { headers: { accept: "text/event-stream" } };
    const answer = await fetchFrom(api, `/v1/changes/b?${query}`, accept);
    expect(await statusOf(answer)).toMatchObject({ status: 400, code: "parameter-invalid" });
  });

  test("lets pages of a named origin follow", async () => {
    const origin = "https://app.example.com";
    const { operations } = tells(page("c1"));
    api = await openApi({ operations, options: { corsOrigins: [origin] } });
    const { answer } = await follow("/v1/changes/b", { origin });
    expect(answer.headers["access-control-allow-origin"]).toBe(origin);
  });
});
