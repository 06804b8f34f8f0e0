import { EventEmitter, once } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { tokenOf } from "../../../../src/core/version/strong/lease-label.ts";
import type { Lease } from "../../../../src/client/leases/lease.ts";
import { Leases } from "../../../../src/client/leases/leases.ts";
import { limitsOf, MODULES } from "../../../../src/client/options.ts";
import type { Call } from "../../../../src/client/sending/call.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { FakeNode, found, problem, WRITTEN } from "../../../support/fakes/fake-node.ts";
import type { Reply } from "../../../support/fakes/fake-node.ts";
import { errorOf } from "../support.ts";

interface Sent {
  readonly call: Call<unknown>;
  readonly respond: (value: object) => Promise<void>;
  readonly fail: (error: KvError) => Promise<void>;
}

/** Leases of 10 s on clocks and responses that the test controls. */
class Stage {
  readonly clocks = { monotonicMs: 0, wallMs: 0 };
  readonly sent: Sent[] = [];
  readonly #timers = new Map<() => void, number>();
  readonly #closing = new AbortController();
  readonly leases = new Leases(this.#closing.signal, {
    ...MODULES,
    limits: limitsOf({ endpoints: [] }),
    now: () => this.clocks.monotonicMs,
    wallNow: () => this.clocks.wallMs,
    sleep: (ms, signal) =>
      new Promise((wake) => {
        if (ms === 0) wake();
        this.#timers.set(wake, this.clocks.monotonicMs + ms);
        signal?.addEventListener("abort", () => wake());
      }),
    perform: <T>(call: Call<T>) =>
      new Promise<T>((resolve, reject) => {
        const respond = (value: object) => nextTurn(resolve(value as T));
        this.sent.push({ call, respond, fail: (error) => nextTurn(reject(error)) });
        call.signal?.addEventListener("abort", () => reject(call.signal?.reason as Error));
      }),
  });

  get last(): Sent {
    return this.sent.at(-1) as Sent;
  }

  /** Moves the clocks without running timers, as for a paused process. */
  pauseUntil(ms: number): void {
    Object.assign(this.clocks, { monotonicMs: ms, wallMs: ms });
  }

  async runUntil(ms: number): Promise<void> {
    this.pauseUntil(ms);
    for (const [wake, at] of this.#timers) if (at <= ms && this.#timers.delete(wake)) wake();
    await nextTurn();
  }

  close(): Promise<void> {
    this.#closing.abort("closed");
    return this.leases.close();
  }

  register(value: string) {
    return this.leases.register({ service: "api", instance: "a", value }, {});
  }

  async registered() {
    const registering = this.register("ready");
    await this.last.respond({ etag: '"a-1"' });
    return registering;
  }

  async held() {
    const locking = this.leases.lock("job", {});
    await this.last.respond({ etag: '"a-1"', waitedMs: 0 });
    return locking;
  }
}

const unknown = () => new KvError("write-unknown", "no response");
const unmet = (data = {}) => new KvError("condition-unmet", "held", data);

test("before the upgrade is finalised, a lock is acquired without the node's wait queue", async () => {
  const stage = new Stage();
  const locking = stage.leases.lock("job", {});
  expect(stage.last.call.target).toContain("wait");
  await stage.last.fail(new KvError("upgrade-incomplete", "not finalised"));
  await stage.runUntil(100);
  expect([stage.sent.length, stage.last.call.target.includes("wait")]).toEqual([2, false]);
  await stage.last.respond({ etag: '"a-1"' });
  expect((await locking).token).toBe(10);
});

describe("a lease of 10 s", () => {
  test("signals at 8 s although its renewal still hangs, and a late response does not revive it", async () => {
    const stage = new Stage();
    const lease = await stage.held();
    await stage.runUntil(7_999);
    expect([lease.signal.aborted, stage.sent.length]).toEqual([false, 2]);
    await stage.runUntil(8_000);
    expect([lease.signal.reason, lease.graceMs()]).toMatchObject([{ code: "lease-lost" }, 1_000]);
    await stage.last.respond({ etag: '"b-1"' });
    expect(lease.remainingMs()).toBe(0);
  });

  test("is lost if a renewal's response is read after a pause, before any timer has run", async () => {
    const stage = new Stage();
    const lease = await stage.held();
    await stage.runUntil(4_000);
    stage.pauseUntil(9_500);
    await stage.last.respond({ etag: '"b-1"' });
    expect([lease.signal.aborted, lease.graceMs()]).toEqual([true, 0]);
  });

  test("counts a suspend, which only the wall clock shows", async () => {
    const stage = new Stage();
    const lease = await stage.held();
    stage.clocks.wallMs = 8_000;
    expect([lease.remainingMs(), lease.signal.aborted]).toEqual([0, true]);
  });

  test("repeats an unknown renewal under its write id, and counts from its first attempt", async () => {
    const stage = new Stage();
    const lease = await stage.held();
    await stage.runUntil(4_000);
    const first = stage.last.call;
    await stage.last.fail(unknown());
    await stage.runUntil(6_000);
    expect(stage.last.call).toMatchObject({ writeId: first.writeId, repeats: true });
    await stage.last.respond({ etag: '"b-1"' });
    expect(lease.remainingMs()).toBe(6_000);
    const contentType = first.headers["content-type"];
    expect([lease.token, tokenOf({ contentType, etag: '"b-1"' })]).toEqual([10, 10]);
  });

  test("backs off before it repeats a failed renewal", async () => {
    const stage = new Stage();
    await stage.held();
    await stage.runUntil(4_000);
    await stage.last.fail(unknown());
    expect(stage.sent).toHaveLength(2);
    await stage.runUntil(4_000 + limitsOf({ endpoints: [] }).backoffMs);
    expect(stage.sent).toHaveLength(3);
  });

  test.for([
    ["removes the version of its unconfirmed renewal", true],
    ["leaves another holder's version", false],
  ] as const)("at its release %s", async ([, isOwn]) => {
    const stage = new Stage();
    const lease = await stage.held();
    await stage.runUntil(4_000);
    const writeId = isOwn ? stage.last.call.writeId : "another";
    const released = lease.release();
    expect(lease.signal.aborted).toBe(true);
    await nextTurn();
    await stage.last.fail(unmet());
    await stage.last.respond({ kind: "value", writeId, etag: '"b-1"' });
    expect(stage.last.call.headers["if-match"]).toBe(isOwn ? '"b-1"' : undefined);
    await stage.last.respond({});
    expect(await released).toBe(isOwn);
  });
});

describe("acquiring", () => {
  test("counts the lease from the end of the node's wait", async () => {
    const stage = new Stage();
    const locking = stage.leases.lock("job", {});
    stage.pauseUntil(7_000);
    await stage.last.respond({ etag: '"a-1"', waitedMs: 6_000 });
    expect((await locking).remainingMs()).toBe(7_000);
  });

  test("renews a grant of unknown age before use, and starts again if it has ended", async () => {
    const stage = new Stage();
    const locking = stage.leases.lock("job", {});
    await stage.last.fail(unknown());
    await stage.runUntil(11_000);
    await stage.last.respond({ etag: '"a-1"' });
    expect(stage.last.call.headers["if-match"]).toBe('"a-1"');
    await stage.last.fail(unmet());
    await stage.runUntil(12_000);
    await stage.last.respond({ etag: '"z-1"', waitedMs: 0 });
    expect((await locking).token).toBe(35);
  });

  test("keeps its write id, and so its place, until that write is superseded", async () => {
    const stage = new Stage();
    void stage.leases.lock("job", {});
    await stage.last.fail(unmet());
    await stage.runUntil(1_000);
    await stage.last.fail(unmet({ reason: "superseded" }));
    await stage.runUntil(2_000);
    const [first, second, third] = stage.sent.map(({ call }) => call.writeId);
    expect([second === first, third === first, stage.sent.length]).toEqual([true, false, 3]);
  });

  test("sends at most one request in 100 ms to a node that does not wait", async () => {
    const stage = new Stage();
    void stage.leases.lock("job", {});
    await stage.last.fail(unmet());
    await stage.runUntil(99);
    expect(stage.sent).toHaveLength(1);
    await stage.runUntil(100);
    expect(stage.sent).toHaveLength(2);
  });

  test("frees the key if it is aborted after its write was applied", async () => {
    const [stage, abort] = [new Stage(), new AbortController()];
    const failed = stage.leases.lock("job", { signal: abort.signal }).catch((why: unknown) => why);
    const { writeId } = stage.last.call;
    await nextTurn(abort.abort("enough"));
    const headers = { "if-none-match": "*" };
    expect(stage.last.call).toMatchObject({ method: "DELETE", writeId, headers });
    await stage.last.fail(new KvError("write-id-reused", "applied"));
    await stage.last.respond({ kind: "value", writeId, etag: '"a-1"' });
    expect(stage.last.call).toMatchObject({ method: "DELETE", headers: { "if-match": '"a-1"' } });
    await stage.last.respond({});
    expect(await failed).toBe("enough");
  });

  test("leaves the earlier registration alone if its replacement is aborted", async () => {
    const [stage, abort] = [new Stage(), new AbortController()];
    const failed = stage.leases
      .register({ service: "api", instance: "a", value: "new" }, { signal: abort.signal })
      .catch((why: unknown) => why);
    await nextTurn();
    await stage.last.fail(new KvError("condition-unmet", "held", { etag: '"a-1"' }));
    await stage.runUntil(100);
    await nextTurn(abort.abort("enough"));
    await stage.last.respond({ kind: "value", writeId: "earlier", etag: '"a-1"' });
    expect(await failed).toBe("enough");
    expect(stage.sent.map(({ call }) => call.method)).toEqual(["PUT", "PUT", "GET"]);
  });

  test("leaves a long lease to expire if its work still runs 10 s after close()", async () => {
    const stage = new Stage();
    const failed = errorOf(
      stage.leases.withLock("job", { ttlSeconds: 3_600 }, () => stage.close()),
    );
    await stage.last.respond({ etag: '"a-1"' });
    await stage.runUntil(10_000);
    expect((await failed).code).toBe("lease-lost");
    expect(stage.sent.map(({ call }) => call.method)).toEqual(["PUT"]);
  });

  test.for([100, 3_000])(
    "fails 500 ms after a timeout of %i ms if nodes hang, and close() waits for the cleanup",
    async (timeoutMs) => {
      const stage = new Stage();
      const failed = errorOf(stage.leases.lock("job", { timeoutMs }));
      expect(stage.last.call.timeoutMs).toBe(timeoutMs + 500);
      await stage.runUntil(timeoutMs + 500);
      await stage.last.fail(unknown());
      expect((await failed).code).toBe("write-unknown");
      const closed = stage.close();
      expect(await Promise.race([closed, nextTurn("pending")])).toBe("pending");
      await stage.last.fail(unknown());
      await closed;
    },
  );

  test("for a function fails if the lock was lost before the function ended", async () => {
    const stage = new Stage();
    const failed = errorOf(stage.leases.withLock("job", {}, () => stage.pauseUntil(9_000)));
    await stage.last.respond({ etag: '"a-1"' });
    await stage.last.respond({});
    expect((await failed).code).toBe("lease-lost");
  });
});

describe("closing", () => {
  test("frees the key as soon as the work has ended, and not before", async () => {
    const stage = new Stage();
    const work = new EventEmitter();
    const failed = errorOf(stage.leases.withLock("job", {}, () => once(work, "end")));
    await stage.last.respond({ etag: '"a-1"' });
    const closed = stage.close();
    await stage.runUntil(500);
    expect(stage.sent).toHaveLength(1);
    await nextTurn(work.emit("end"));
    await stage.last.respond({});
    await closed;
    expect([stage.last.call.method, (await failed).code]).toEqual(["DELETE", "lease-lost"]);
  });

  test.for([
    { ttlSeconds: 100, hasWork: true, graceMs: 10_000 },
    { ttlSeconds: 10, hasWork: false, graceMs: 1_000 },
    { ttlSeconds: 100, hasWork: false, graceMs: 3_000 },
  ])(
    "frees an unreleased key when graceMs() reaches 0 (%j)",
    async ({ ttlSeconds, hasWork, graceMs }) => {
      const stage = new Stage();
      const locking = new Promise<Lease>((resolve) => {
        const endless = (held: Lease) => new Promise(() => resolve(held));
        if (hasWork) void stage.leases.withLock("job", { ttlSeconds }, endless);
        else resolve(stage.leases.lock("job", { ttlSeconds }));
      });
      await stage.last.respond({ etag: '"a-1"' });
      const lease = await locking;
      void stage.close();
      await stage.runUntil(graceMs - 1);
      expect([lease.signal.aborted, lease.graceMs(), stage.sent.length]).toEqual([true, 1, 1]);
      await stage.runUntil(graceMs);
      expect([lease.graceMs(), stage.last.call.method]).toEqual([0, "DELETE"]);
    },
  );
});

describe("a registration", () => {
  test("ends when a later call replaces it, also if the calls overlap", async () => {
    const stage = new Stage();
    const [first, second] = [stage.register("ready"), stage.register("draining")];
    expect(stage.sent).toHaveLength(1);
    await stage.last.respond({ etag: '"a-1"' });
    await stage.last.fail(unmet({ etag: '"a-1"' }));
    await stage.runUntil(100);
    await stage.last.respond({ etag: '"b-1"' });
    expect((await first).signal.reason).toMatchObject({ code: "lease-lost" });
    expect((await second).signal.aborted).toBe(false);
  });

  test("continues if the call to replace it fails", async () => {
    const stage = new Stage();
    const first = await stage.registered();
    const failed = errorOf(stage.register("draining"));
    await stage.last.fail(new KvError("forbidden", "no"));
    expect([(await failed).code, first.signal.aborted]).toEqual(["forbidden", false]);
  });

  test("renews its own version after an outage, and waits only if the key has another", async () => {
    const stage = new Stage();
    await stage.registered();
    await stage.runUntil(4_000);
    const { writeId, headers } = stage.last.call;
    await stage.runUntil(8_000);
    await stage.last.fail(unknown());
    await stage.runUntil(30_000);
    expect(stage.last.call).toMatchObject({ method: "PUT", writeId, headers, repeats: true });
    await stage.last.respond({ etag: '"b-1"' });
    expect(stage.last.call.headers["if-match"]).toBe('"b-1"');
    await stage.last.fail(unmet({ etag: '"c-1"' }));
    await stage.runUntil(30_100);
    expect(stage.last.call.target).toContain("wait");
  });
});

describe("the client", () => {
  const GRANTED: Reply = { ...WRITTEN, headers: { ...WRITTEN.headers, etag: '"a-1"' } };

  test("asks for an exclusive lease if a put has the option", async () => {
    await using node = await FakeNode.open(() => GRANTED);
    await using client = new KvClient({ endpoints: node.url });
    await client.put("job", "me", { ifAbsent: true, ttlSeconds: 5, lease: true });
    expect(node.requests[0]?.query.has("lease")).toBe(true);
  });

  test("releases locks and registrations when it closes", async () => {
    await using node = await FakeNode.open(() => GRANTED);
    const client = new KvClient({ endpoints: node.url });
    const options = { ttlSeconds: 3_600 };
    const lock = await client.lock("job", options);
    const registration = await client.register("api", "a", "here", options);
    lock.signal.addEventListener("abort", () => void lock.release());
    await client.close();
    expect(node.requests.map(({ method }) => method)).toEqual(["PUT", "PUT", "DELETE", "DELETE"]);
    expect([lock.signal.aborted, await registration.release()]).toEqual([true, true]);
    expect((await errorOf(client.lock("job"))).message).toBe("the client is closed");
  });

  test("yields a new leader with the same value, but no renewal", async () => {
    const leader = (etag: string, label: string) => () =>
      found("me", { etag, "content-type": `text/plain; lease=10${label}` });
    await using node = await FakeNode.open(
      () => problem("forbidden"),
      leader('"a-1"', ""),
      leader('"b-1"', "; token=10"),
      leader('"c-1"', ""),
    );
    await using client = new KvClient({ endpoints: node.url });
    const leaders = client.leaders("job");
    const tokens = [(await leaders.next()).value?.token, (await leaders.next()).value?.token];
    expect(tokens).toEqual([10, 12]);
  });

  test("refuses what a lease cannot honour, before it sends anything", async () => {
    await using node = await FakeNode.open(() => GRANTED);
    await using client = new KvClient({ endpoints: node.url });
    await expect(client.lock("job", { ttlSeconds: 0.5 })).rejects.toThrow("of 1 to 86400");
    await expect(client.lock("job", { ttl: 5 } as object)).rejects.toThrow("mean ttlSeconds?");
    await expect(client.lock("job", (() => 1) as object)).rejects.toThrow("must be an object");
    await expect(client.register("a/b", "c", "")).rejects.toThrow("must not contain '/'");
    await expect(client.register("a", "b", "x".repeat(20_000))).rejects.toThrow("16384 bytes");
    expect(node.requests).toEqual([]);
  });
});
