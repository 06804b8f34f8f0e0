import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { compareBytes, utf8, utf8Text } from "../../src/core/encoding/bytes.ts";
import { parseNodeId, type NodeId } from "../../src/core/ids.ts";
import type { Reply, RequestHandler, Transport } from "../../src/ports/transport.ts";

export interface TransportLimits {
  readonly peerInFlightMax: number;
  readonly peerSilenceMs: number;
}

/** Two or more nodes that can reach each other. */
export interface TransportWorld {
  /** Opens a node's transport, for the first time or again. */
  start(node: NodeId, handler: RequestHandler): Promise<Transport>;
  /** How many requests this node rejected because of the given limit. */
  refusals(node: NodeId, limit: string): number;
  now(): number;
  /** Lets time pass until the condition holds; fails the test when it never does. */
  until(what: string, condition: () => boolean): Promise<void>;
  elapse(ms: number): Promise<void>;
  close(): Promise<void>;
}

type SendResponse = Parameters<RequestHandler>[1];

const N1 = parseNodeId("n1");
const N2 = parseNodeId("n2");
const LIMITS: TransportLimits = { peerInFlightMax: 200, peerSilenceMs: 240 };
const LONG_MS = 60_000;
const MiB = 1024 * 1024;

/** The contract of Transport: n1 sends requests and n2 responds. */
export function transportSuite(
  name: string,
  makeWorld: (nodes: readonly NodeId[], limits: TransportLimits) => Promise<TransportWorld>,
): void {
  describe(`transport: ${name}`, () => {
    let world: TransportWorld;
    let one: Transport;
    /** Requests that n2 has received but not yet responded to. */
    let pending: { payload: Uint8Array; respond: SendResponse }[];

    beforeEach(async () => {
      world = await makeWorld([N1, N2], LIMITS);
      pending = [];
    });

    afterEach(() => world.close());

    const holdRequest: RequestHandler = (payload, respond) =>
      void pending.push({ payload, respond });
    const echo: RequestHandler = (payload, respond) => respond((writer) => writer.bytes(payload));
    const failOnRequest: RequestHandler = () => {
      throw new Error("this node should receive no requests");
    };

    async function startBoth(handler: RequestHandler): Promise<Transport> {
      one = await world.start(N1, failOnRequest);
      const two = await world.start(N2, handler);
      await connected();
      return two;
    }

    function connected(): Promise<void> {
      return world.until("n1 is connected to n2", () => one.peerState(N2).kind === "connected");
    }

    /** Sends a request and returns the array that collects its replies. */
    function sendRequest(
      payload: Uint8Array | string,
      deadlineMs = LONG_MS,
      isLongPoll = false,
    ): Reply[] {
      const replies: Reply[] = [];
      one.send(N2, {
        deadline: world.now() + deadlineMs,
        isLongPoll,
        encode: (writer) => writer.bytes(typeof payload === "string" ? utf8(payload) : payload),
        onReply: (reply) => replies.push(reply),
      });
      return replies;
    }

    function waitForReply(replies: readonly Reply[]): Promise<void> {
      return world.until("a reply", () => replies.length > 0);
    }

    test("delivers a request and its response unchanged", async () => {
      await startBoth((payload, respond) =>
        respond((writer) => {
          writer.u16(payload.byteLength);
          writer.bytes(payload);
        }),
      );
      const payload = Uint8Array.from({ length: 256 }, (_, i) => i);
      const replies = sendRequest(payload);
      await waitForReply(replies);
      expect([...bytesOf(replies[0])]).toEqual([1, 0, ...payload]);
    });

    test("keeps a request in flight until the last part of a streamed response", async () => {
      await startBoth(holdRequest);
      const parts: string[] = [];
      const replies: Reply[] = [];
      one.send(N2, {
        deadline: world.now() + LONG_MS,
        encode: () => {},
        onPart: (payload) => parts.push(utf8Text(payload) ?? "") < 2,
        onReply: (reply) => replies.push(reply),
      });
      await world.until("the request", () => pending.length > 0);
      pending[0]?.respond((writer) => writer.bytes(utf8("first")));
      await world.until("a part", () => parts.length > 0);
      expect(replies).toEqual([]);
      pending[0]?.respond((writer) => writer.bytes(utf8("last")));
      await waitForReply(replies);
      expect(parts).toEqual(["first", "last"]);
    });

    test("delivers empty requests and empty responses", async () => {
      const seen: number[] = [];
      await startBoth((payload, respond) => {
        seen.push(payload.byteLength);
        respond(() => {});
      });
      const replies = sendRequest(new Uint8Array(0));
      await waitForReply(replies);
      expect(seen).toEqual([0]);
      expect(bytesOf(replies[0])).toHaveLength(0);
    });

    test("send() calls the encode callback synchronously and exactly once", async () => {
      await startBoth(echo);
      let calls = 0;
      const replies: Reply[] = [];
      one.send(N2, {
        deadline: world.now() + LONG_MS,
        encode: (writer) => {
          calls += 1;
          writer.u8(7);
        },
        onReply: (reply) => replies.push(reply),
      });
      expect(calls).toBe(1);
      await waitForReply(replies);
      expect(calls).toBe(1);
    });

    test("matches 150 concurrent requests to responses sent in reverse order", async () => {
      await startBoth(holdRequest);
      const requests = Array.from({ length: 150 }, (_, i) => sendRequest(`request ${i}`));
      await world.until("all requests have arrived", () => pending.length === requests.length);
      for (const { payload, respond } of pending.toReversed()) {
        respond((writer) => writer.bytes(utf8(`answer to ${utf8Text(payload)}`)));
      }
      await world.until("every request has a reply", () =>
        requests.every((replies) => replies.length > 0),
      );
      const texts = requests.map((replies) => replies.map((reply) => utf8Text(bytesOf(reply))));
      expect(texts).toEqual(requests.map((_, i) => [`answer to request ${i}`]));
    });

    test("loses, duplicates or mismatches no response when both nodes send requests", async () => {
      one = await world.start(N1, echo);
      const two = await world.start(N2, echo);
      await world.until(
        "both are connected",
        () => one.peerState(N2).kind === "connected" && two.peerState(N1).kind === "connected",
      );
      const replies = new Map<string, Reply[]>();
      const next = (transport: Transport, to: NodeId, name: string, left: number): void => {
        const id = `${name} ${left} ${"x".repeat((left * 97) % 3_000)}`;
        replies.set(id, []);
        transport.send(to, {
          deadline: world.now() + LONG_MS,
          encode: (writer) => writer.bytes(utf8(id)),
          onReply: (reply) => {
            replies.get(id)?.push(reply);
            if (left > 0) next(transport, to, name, left - 1);
          },
        });
      };
      const chains = 10;
      const rounds = 30;
      for (let chain = 0; chain < chains; chain++) {
        next(one, N2, `n1/${chain}`, rounds - 1);
        next(two, N1, `n2/${chain}`, rounds - 1);
      }
      const total = 2 * chains * rounds;
      await world.until(
        "every request has a reply",
        () => replies.size === total && [...replies.values()].every((got) => got.length > 0),
      );
      for (const [id, got] of replies) expect(got.map((r) => utf8Text(bytesOf(r)))).toEqual([id]);
    });

    test("delivers 1 MiB payloads in both directions, interleaved with small ones", async () => {
      await startBoth(echo);
      const large = [0, 1, 2].map((seed) => pattern(MiB, seed));
      const requests = large.flatMap((payload) => [
        { payload, replies: sendRequest(payload) },
        { payload: utf8("small"), replies: sendRequest("small") },
      ]);
      await world.until("every request has a reply", () =>
        requests.every((each) => each.replies.length > 0),
      );
      for (const { payload, replies } of requests) {
        expect(replies).toHaveLength(1);
        expect(compareBytes(bytesOf(replies[0]), payload)).toBe(0);
      }
    });

    test("a reply's payload is not overwritten by later replies", async () => {
      await startBoth(echo);
      const first = sendRequest("the first answer");
      await waitForReply(first);
      const more = Array.from({ length: 50 }, (_, i) => sendRequest(pattern(5_000, i)));
      await world.until("every request has a reply", () =>
        more.every((replies) => replies.length > 0),
      );
      expect(utf8Text(bytesOf(first[0]))).toBe("the first answer");
      for (const [i, replies] of more.entries()) {
        expect(compareBytes(bytesOf(replies[0]), pattern(5_000, i))).toBe(0);
      }
    });

    test("a request to a peer that never started fails synchronously as not-sent", async () => {
      one = await world.start(N1, failOnRequest);
      expect(sendRequest("hello")).toEqual([{ kind: "not-sent" }]);
      expect(one.peerState(N2)).toMatchObject({ kind: "unreachable" });
    });

    test("a request to an unknown node id fails synchronously as not-sent", async () => {
      await startBoth(echo);
      const replies: Reply[] = [];
      const nobody = parseNodeId("nobody");
      one.send(nobody, {
        deadline: world.now() + LONG_MS,
        encode: () => {},
        onReply: (reply) => replies.push(reply),
      });
      expect(replies).toEqual([{ kind: "not-sent" }]);
      expect(one.peerState(nobody).kind).toBe("unreachable");
    });

    test("when a peer stops, each request in flight ends once as unknown, and later ones are not-sent", async () => {
      const two = await startBoth(holdRequest);
      const requests = Array.from({ length: 20 }, (_, i) => sendRequest(`request ${i}`));
      await world.until("all requests have arrived", () => pending.length === requests.length);
      await two.close();
      await world.until("every request has a reply", () =>
        requests.every((replies) => replies.length > 0),
      );
      for (const { respond } of pending) respond((writer) => writer.u8(1));
      expect(one.peerState(N2).kind).toBe("unreachable");
      expect(sendRequest("too late")).toEqual([{ kind: "not-sent" }]);
      for (const replies of requests) {
        expect(replies).toEqual([{ kind: "unknown", reason: "connection-lost" }]);
      }
    });

    test("reconnects automatically to a restarted peer", async () => {
      const first = await startBoth(holdRequest);
      const lost = sendRequest("lost");
      await world.until("it has arrived", () => pending.length === 1);
      await first.close();
      await waitForReply(lost);
      await world.start(N2, echo);
      await connected();
      const replies = sendRequest("again");
      await waitForReply(replies);
      expect(utf8Text(bytesOf(replies[0]))).toBe("again");
      // A response from the stopped process is dropped.
      pending[0]?.respond((writer) => writer.bytes(utf8("a ghost")));
      expect(lost).toEqual([{ kind: "unknown", reason: "connection-lost" }]);
    });

    test("with 200 requests in flight, more are rejected and counted until a response frees a slot", async () => {
      await startBoth(holdRequest);
      const requests = Array.from({ length: LIMITS.peerInFlightMax }, () => sendRequest("request"));
      expect(requests.flat()).toEqual([]);
      expect(world.refusals(N1, "peerInFlightMax")).toBe(0);
      expect(sendRequest("one too many")).toEqual([{ kind: "not-sent", isBusy: true }]);
      expect(sendRequest("and another")).toEqual([{ kind: "not-sent", isBusy: true }]);
      expect(world.refusals(N1, "peerInFlightMax")).toBe(2);
      await world.until("all requests have arrived", () => pending.length === requests.length);
      pending[5]?.respond((writer) => writer.u8(1));
      await world.until("one request has a reply", () => requests.flat().length === 1);
      expect(sendRequest("room")).toEqual([]);
      expect(one.peerState(N2).kind).toBe("connected");
    });

    test("an expired request ends as unknown without affecting others, and its late response is dropped", async () => {
      await startBoth(holdRequest);
      const late = sendRequest("late", LIMITS.peerSilenceMs / 8);
      const longRequest = sendRequest("patient");
      await world.until("both have arrived", () => pending.length === 2);
      await waitForReply(late);
      expect(late).toEqual([{ kind: "unknown", reason: "deadline" }]);
      expect(longRequest).toEqual([]);
      for (const { respond } of pending) respond((writer) => writer.u8(1));
      await waitForReply(longRequest);
      expect(longRequest[0]?.kind).toBe("payload");
      expect(late).toHaveLength(1);
    });

    test("disconnects a peer that is silent while requests are in flight", async () => {
      await startBoth(holdRequest);
      const requests = [sendRequest("one"), sendRequest("two")];
      await world.until("every request has a reply", () =>
        requests.every((replies) => replies.length > 0),
      );
      for (const replies of requests) {
        expect(replies).toEqual([{ kind: "unknown", reason: "connection-lost" }]);
      }
    });

    test("disconnects a silent peer even if every request has a short deadline", async () => {
      await startBoth(holdRequest);
      const giveUpAt = world.now() + 8 * LIMITS.peerSilenceMs;
      const ended: Reply[] = [];
      while (!ended.some(isLost) && world.now() < giveUpAt) {
        const short = sendRequest("short", LIMITS.peerSilenceMs / 8);
        await waitForReply(short);
        ended.push(...short);
      }
      expect(ended.at(-1)).toEqual({ kind: "unknown", reason: "connection-lost" });
    });

    test("one slow request does not trigger the silence timeout while others get responses", async () => {
      await startBoth((payload, respond) => {
        if (utf8Text(payload) === "slow") pending.push({ payload, respond });
        else respond((writer) => writer.bytes(payload));
      });
      const slow = sendRequest("slow");
      const until = world.now() + 3 * LIMITS.peerSilenceMs;
      while (world.now() < until) {
        const quick = sendRequest("quick");
        await waitForReply(quick);
        expect(quick[0]?.kind).toBe("payload");
      }
      expect(slow).toEqual([]);
      pending[0]?.respond((writer) => writer.u8(1));
      await waitForReply(slow);
      expect(slow[0]?.kind).toBe("payload");
    });

    test("a pending long poll does not trigger the silence timeout", async () => {
      await startBoth(holdRequest);
      const [poll, other] = [sendRequest("poll", LONG_MS, true), sendRequest("other")];
      await world.until("both have arrived", () => pending.length === 2);
      pending[1]?.respond((writer) => writer.u8(1));
      await waitForReply(other);
      await world.elapse(3 * LIMITS.peerSilenceMs);
      pending[0]?.respond((writer) => writer.u8(1));
      await waitForReply(poll);
      expect(poll[0]?.kind).toBe("payload");
    });

    test("close() fails each request in flight once as unknown, and later ones as not-sent", async () => {
      await startBoth(holdRequest);
      const requests = Array.from({ length: 20 }, (_, i) => sendRequest(`request ${i}`));
      await world.until("all requests have arrived", () => pending.length === requests.length);
      await one.close();
      for (const { respond } of pending) respond((writer) => writer.u8(1));
      for (const replies of requests) {
        expect(replies).toEqual([{ kind: "unknown", reason: "connection-lost" }]);
      }
      expect(sendRequest("closed")).toEqual([{ kind: "not-sent" }]);
      expect(one.peerState(N2).kind).toBe("unreachable");
    });
  });
}

function isLost(reply: Reply): boolean {
  return reply.kind === "unknown" && reply.reason === "connection-lost";
}

function bytesOf(reply: Reply | undefined): Uint8Array {
  if (reply?.kind === "payload") return reply.payload;
  throw new Error(`expected a payload, got ${JSON.stringify(reply)}`);
}

function pattern(length: number, seed: number): Uint8Array {
  return Uint8Array.from({ length }, (_, i) => (i * 31 + (i >> 8) * 7 + seed) & 0xff);
}
