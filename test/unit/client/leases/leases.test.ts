// Locks and service registrations are leases: keys with a TTL, written with conditional requests.
// The holder renews after 1/3 of the TTL, aborts `lease.signal` at 80%, and must have stopped by
// 90%. `remainingMs()` and `graceMs()` count down to these last two points. The fencing token is
// the base-36 timestamp in the first ETag: "a-1" gives 10, and "z-1" gives 35.
import { EventEmitter, getEventListeners, once } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { Failures } from "../../../../src/client/failures.ts";
import { tokenOf } from "../../../../src/core/version/strong/lease-label.ts";
import type { Lease } from "../../../../src/client/leases/lease.ts";
import { Leases } from "../../../../src/client/leases/leases.ts";
import { limitsOf, MODULES } from "../../../../src/client/options.ts";
import type { Call } from "../../../../src/client/sending/call.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { FakeNode, found, problem, WRITTEN, type Reply } from "../../../support/fakes/fake-node.ts";
import { errorOf } from "../support.ts";

interface Sent {
  readonly call: Call<unknown>;
  readonly respond: (value: object) => Promise<void>;
  readonly fail: (error: KvError) => Promise<void>;
}

/** Leases of 10 s on clocks and responses that the test controls. */
class LeaseFixture {
  readonly clocks = { monotonicMs: 0, wallMs: 0 };
  readonly sent: Sent[] = [];
  readonly #timers = new Map<() => void, number>();
  readonly #closing = new AbortController();
  readonly leases = new Leases(this.#closing.signal, {
    ...MODULES,
    limits: limitsOf({ endpoints: [] }),
    failures: new Failures({ keysInErrors: false, plainErrors: false }),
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

  // The latest request. It hangs until the test calls `respond` or `fail`.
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
const conditionUnmet = (data = {}) => new KvError("condition-unmet", "held", data);

test("a lock that was acquired leaves no listener on the caller's signal", async () => {
  const fixture = new LeaseFixture();
  const { signal } = new AbortController();
  const locking = fixture.leases.lock("job", { signal });
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  await fixture.last.respond({ etag: '"a-1"', waitedMs: 0 });
  await locking;
  expect(getEventListeners(signal, "abort")).toEqual([]);
});

describe("a lease of 10 s", () => {
  test("aborts its signal at 8 s if its renewal hangs, and is not revived by a late response", async () => {
    const fixture = new LeaseFixture();
    const lease = await fixture.held();
    await fixture.runUntil(7_999);
    // Two requests: the acquisition and the hanging renewal.
    expect([lease.signal.aborted, fixture.sent.length]).toEqual([false, 2]);
    await fixture.runUntil(8_000);
    expect([lease.signal.reason, lease.graceMs()]).toMatchObject([{ code: "lease-lost" }, 1_000]);
    await fixture.last.respond({ etag: '"b-1"' });
    expect(lease.remainingMs()).toBe(0);
  });

  test("is lost if the process pauses past its deadline, even if the pending renewal then succeeds", async () => {
    const fixture = new LeaseFixture();
    const lease = await fixture.held();
    await fixture.runUntil(4_000);
    fixture.pauseUntil(9_500);
    await fixture.last.respond({ etag: '"b-1"' });
    expect([lease.signal.aborted, lease.graceMs()]).toEqual([true, 0]);
  });

  test("is lost after a suspend that advances only the wall clock", async () => {
    const fixture = new LeaseFixture();
    const lease = await fixture.held();
    fixture.clocks.wallMs = 8_000;
    expect([lease.remainingMs(), lease.signal.aborted]).toEqual([0, true]);
  });

  test("retries an unconfirmed renewal with the same write id, and counts the new TTL from the first attempt", async () => {
    const fixture = new LeaseFixture();
    const lease = await fixture.held();
    await fixture.runUntil(4_000);
    const first = fixture.last.call;
    await fixture.last.fail(unknown());
    await fixture.runUntil(6_000);
    expect(fixture.last.call).toMatchObject({ writeId: first.writeId, isRetry: true });
    await fixture.last.respond({ etag: '"b-1"' });
    // First attempt at 4 s, valid for 8 s, and it is now 6 s.
    expect(lease.remainingMs()).toBe(6_000);
    // A renewal changes the ETag, so it stores the original fencing token in the content type.
    const contentType = first.headers["content-type"];
    expect([lease.token, tokenOf({ contentType, etag: '"b-1"' })]).toEqual([10, 10]);
  });

  test("backs off before it retries a failed renewal", async () => {
    const fixture = new LeaseFixture();
    await fixture.held();
    await fixture.runUntil(4_000);
    await fixture.last.fail(unknown());
    expect(fixture.sent).toHaveLength(2);
    await fixture.runUntil(4_000 + limitsOf({ endpoints: [] }).backoffMs);
    expect(fixture.sent).toHaveLength(3);
  });

  test.for([
    ["deletes its key on release if its own renewal in flight has just changed the ETag", true],
    ["leaves its key alone on release if another holder took it during a renewal", false],
  ] as const)("%s", async ([, isOwn]) => {
    const fixture = new LeaseFixture();
    const lease = await fixture.held();
    await fixture.runUntil(4_000);
    const writeId = isOwn ? fixture.last.call.writeId : "another";
    const released = lease.release();
    expect(lease.signal.aborted).toBe(true);
    await nextTurn();
    // The delete with the old ETag fails, so the client reads the key to see who wrote it.
    await fixture.last.fail(conditionUnmet());
    await fixture.last.respond({ kind: "value", writeId, etag: '"b-1"' });
    expect(fixture.last.call.headers["if-match"]).toBe(isOwn ? '"b-1"' : undefined);
    await fixture.last.respond({});
    expect(await released).toBe(isOwn);
  });
});

describe("acquiring a lease", () => {
  test("starts the TTL when the node granted the lock, not when the request was queued", async () => {
    const fixture = new LeaseFixture();
    const locking = fixture.leases.lock("job", {});
    fixture.pauseUntil(7_000);
    await fixture.last.respond({ etag: '"a-1"', waitedMs: 6_000 });
    // Granted at 6 s, valid for 8 s, and it is now 7 s.
    expect((await locking).remainingMs()).toBe(7_000);
  });

  test("starts again if the lock has expired by the time a retry confirms it", async () => {
    const fixture = new LeaseFixture();
    const locking = fixture.leases.lock("job", {});
    await fixture.last.fail(unknown());
    await fixture.runUntil(11_000);
    await fixture.last.respond({ etag: '"a-1"' });
    // The grant is too old to use, so the client first tries to renew it.
    expect(fixture.last.call.headers["if-match"]).toBe('"a-1"');
    await fixture.last.fail(conditionUnmet());
    await fixture.runUntil(12_000);
    await fixture.last.respond({ etag: '"z-1"', waitedMs: 0 });
    expect((await locking).token).toBe(35);
  });

  test("retries with the same write id to keep its queue position, until the node reports that write as superseded", async () => {
    const fixture = new LeaseFixture();
    void fixture.leases.lock("job", {});
    await fixture.last.fail(conditionUnmet());
    await fixture.runUntil(1_000);
    await fixture.last.fail(conditionUnmet({ reason: "superseded" }));
    await fixture.runUntil(2_000);
    const [first, second, third] = fixture.sent.map(({ call }) => call.writeId);
    expect([second === first, third === first, fixture.sent.length]).toEqual([true, false, 3]);
  });

  test("polls at most every 100 ms if the node rejects the request instead of queueing it", async () => {
    const fixture = new LeaseFixture();
    void fixture.leases.lock("job", {});
    await fixture.last.fail(conditionUnmet());
    await fixture.runUntil(99);
    expect(fixture.sent).toHaveLength(1);
    await fixture.runUntil(100);
    expect(fixture.sent).toHaveLength(2);
  });

  test("releases the lock if the call is aborted after its write was applied", async () => {
    const [fixture, abort] = [new LeaseFixture(), new AbortController()];
    const failed = fixture.leases
      .lock("job", { signal: abort.signal })
      .catch((why: unknown) => why);
    const { writeId } = fixture.last.call;
    await nextTurn(abort.abort("cancelled"));
    // The client cancels its write with a delete that has the same write id, since a node applies
    // only one write per id. The write came first, so the client reads its ETag and deletes that
    // version.
    const headers = { "if-none-match": "*" };
    expect(fixture.last.call).toMatchObject({ method: "DELETE", writeId, headers });
    await fixture.last.fail(new KvError("write-id-reused", "applied"));
    await fixture.last.respond({ kind: "value", writeId, etag: '"a-1"' });
    expect(fixture.last.call).toMatchObject({ method: "DELETE", headers: { "if-match": '"a-1"' } });
    await fixture.last.respond({});
    expect(await failed).toBe("cancelled");
  });

  test("does not delete an existing service registration if the call to replace it is aborted", async () => {
    const [fixture, abort] = [new LeaseFixture(), new AbortController()];
    const failed = fixture.leases
      .register({ service: "api", instance: "a", value: "new" }, { signal: abort.signal })
      .catch((why: unknown) => why);
    await nextTurn();
    await fixture.last.fail(new KvError("condition-unmet", "held", { etag: '"a-1"' }));
    await fixture.runUntil(100);
    await nextTurn(abort.abort("cancelled"));
    await fixture.last.respond({ kind: "value", writeId: "earlier", etag: '"a-1"' });
    expect(await failed).toBe("cancelled");
    // The rejected create, the aborted replacement, and a read that finds the earlier registration.
    expect(fixture.sent.map(({ call }) => call.method)).toEqual(["PUT", "PUT", "GET"]);
  });

  test("with withLock() neither deadlocks nor releases the lock if the callback awaits client.close()", async () => {
    const fixture = new LeaseFixture();
    const failed = errorOf(
      fixture.leases.withLock("job", { ttlSeconds: 3_600 }, () => fixture.close()),
    );
    await fixture.last.respond({ etag: '"a-1"' });
    // close() waits at most 10 s for the callback, then leaves the key to expire.
    await fixture.runUntil(10_000);
    expect((await failed).code).toBe("lease-lost");
    expect(fixture.sent.map(({ call }) => call.method)).toEqual(["PUT"]);
  });

  test.for([100, 3_000])(
    "fails 500 ms after a timeout of %i ms if nodes hang, and close() waits for the cleanup",
    async (timeoutMs) => {
      const fixture = new LeaseFixture();
      const failed = errorOf(fixture.leases.lock("job", { timeoutMs }));
      expect(fixture.last.call.timeoutMs).toBe(timeoutMs + 500);
      await fixture.runUntil(timeoutMs + 500);
      await fixture.last.fail(unknown());
      expect((await failed).code).toBe("write-unknown");
      // The cleanup request, which undoes the possibly applied write, is still in flight.
      const closed = fixture.close();
      expect(await Promise.race([closed, nextTurn("pending")])).toBe("pending");
      await fixture.last.fail(unknown());
      await closed;
    },
  );

  test("with withLock() fails with lease-lost if the lock is lost before the callback returns", async () => {
    const fixture = new LeaseFixture();
    const failed = errorOf(fixture.leases.withLock("job", {}, () => fixture.pauseUntil(9_000)));
    await fixture.last.respond({ etag: '"a-1"' });
    await fixture.last.respond({});
    expect((await failed).code).toBe("lease-lost");
  });
});

describe("closing the client", () => {
  test("releases a lock as soon as its callback has returned, and not before", async () => {
    const fixture = new LeaseFixture();
    const work = new EventEmitter();
    const failed = errorOf(fixture.leases.withLock("job", {}, () => once(work, "end")));
    await fixture.last.respond({ etag: '"a-1"' });
    const closed = fixture.close();
    await fixture.runUntil(500);
    expect(fixture.sent).toHaveLength(1);
    await nextTurn(work.emit("end"));
    await fixture.last.respond({});
    await closed;
    expect([fixture.last.call.method, (await failed).code]).toEqual(["DELETE", "lease-lost"]);
  });

  test.for([
    // The grace period is 10% of the TTL, but at most 3 s without a withLock callback.
    { ttlSeconds: 100, hasCallback: true, graceMs: 10_000 },
    { ttlSeconds: 10, hasCallback: false, graceMs: 1_000 },
    { ttlSeconds: 100, hasCallback: false, graceMs: 3_000 },
  ])(
    "releases a lock that is still held when its grace period ends (%j)",
    async ({ ttlSeconds, hasCallback, graceMs }) => {
      const fixture = new LeaseFixture();
      const locking = new Promise<Lease>((resolve) => {
        const endless = (held: Lease) => new Promise(() => resolve(held));
        if (hasCallback) void fixture.leases.withLock("job", { ttlSeconds }, endless);
        else resolve(fixture.leases.lock("job", { ttlSeconds }));
      });
      await fixture.last.respond({ etag: '"a-1"' });
      const lease = await locking;
      void fixture.close();
      await fixture.runUntil(graceMs - 1);
      // 1 ms of grace is left, and only the acquiring request has been sent.
      expect([lease.signal.aborted, lease.graceMs(), fixture.sent.length]).toEqual([true, 1, 1]);
      await fixture.runUntil(graceMs);
      expect([lease.graceMs(), fixture.last.call.method]).toEqual([0, "DELETE"]);
    },
  );
});

describe("a service registration", () => {
  test("ends with lease-lost when a concurrent register() call for the same instance replaces it", async () => {
    const fixture = new LeaseFixture();
    const [first, second] = [fixture.register("ready"), fixture.register("draining")];
    expect(fixture.sent).toHaveLength(1);
    await fixture.last.respond({ etag: '"a-1"' });
    // The second call finds the first one's key, and overwrites it 100 ms later.
    await fixture.last.fail(conditionUnmet({ etag: '"a-1"' }));
    await fixture.runUntil(100);
    await fixture.last.respond({ etag: '"b-1"' });
    expect((await first).signal.reason).toMatchObject({ code: "lease-lost" });
    expect((await second).signal.aborted).toBe(false);
  });

  test("continues if the call to replace it fails", async () => {
    const fixture = new LeaseFixture();
    const first = await fixture.registered();
    const failed = errorOf(fixture.register("draining"));
    await fixture.last.fail(new KvError("forbidden", "no"));
    expect([(await failed).code, first.signal.aborted]).toEqual(["forbidden", false]);
  });

  test("resumes renewing after an outage, and waits for the key only if another writer has taken it", async () => {
    const fixture = new LeaseFixture();
    await fixture.registered();
    await fixture.runUntil(4_000);
    const { writeId, headers } = fixture.last.call;
    // The renewal hangs until the lease lapses. Long after the TTL, the same renewal is retried.
    await fixture.runUntil(8_000);
    await fixture.last.fail(unknown());
    await fixture.runUntil(30_000);
    expect(fixture.last.call).toMatchObject({ method: "PUT", writeId, headers, isRetry: true });
    await fixture.last.respond({ etag: '"b-1"' });
    // The next renewal is due at once, and finds another writer's version.
    expect(fixture.last.call.headers["if-match"]).toBe('"b-1"');
    await fixture.last.fail(conditionUnmet({ etag: '"c-1"' }));
    await fixture.runUntil(30_100);
    expect(fixture.last.call.target).toContain("wait");
  });
});

describe("the client", () => {
  const GRANTED: Reply = { ...WRITTEN, headers: { ...WRITTEN.headers, etag: '"a-1"' } };

  test("sends the lease query parameter for a put with lease: true", async () => {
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

  test("yields a new leader from leaders() even if its value is the same, and skips renewals", async () => {
    const leader = (etag: string, label: string) => () =>
      found("me", { etag, "content-type": `text/plain; lease=10${label}` });
    await using node = await FakeNode.open(
      // The initial check of the bucket, which is allowed to fail. Then come a leader (token 10),
      // its renewal, and a new leader (token 12).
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

  test("rejects invalid lock and registration arguments before sending anything", async () => {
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

describe.each(["bucket-read-only", "bucket-not-ready"] as const)(
  "during a failover (%s)",
  (code) => {
    const closed = () => new KvError(code, "closed");

    test("a held lease keeps renewing, and is lost only at its usual deadline", async () => {
      const fixture = new LeaseFixture();
      const lease = await fixture.held();
      await fixture.runUntil(4_000);
      await fixture.last.fail(closed());
      await fixture.runUntil(7_000);
      await fixture.last.respond({ etag: '"b-1"' });
      await fixture.runUntil(11_000);
      await fixture.last.fail(closed());
      expect(lease.remainingMs()).toBe(1_000);
      await fixture.runUntil(12_000);
      expect(lease.signal.reason).toMatchObject({ code: "lease-lost", cause: { code } });
    });

    test("a candidate keeps waiting, and reports why", async () => {
      const fixture = new LeaseFixture();
      const causes: string[] = [];
      const electing = fixture.leases.elect("boss", "me", {
        onRetry: (it) => causes.push(it.code),
      });
      await fixture.last.fail(closed());
      await fixture.runUntil(250);
      await fixture.last.respond({ etag: '"a-1"' });
      expect([(await electing).token, causes]).toEqual([10, [code]]);
    });

    test.each(["lock", "tryLock"] as const)(
      "%s() fails with that cause at its timeout",
      async (method) => {
        const fixture = new LeaseFixture();
        const failure = errorOf(fixture.leases[method]("job", { timeoutMs: 1_000 }));
        await fixture.last.fail(closed());
        await fixture.runUntil(1_000);
        await fixture.last.fail(closed());
        expect([(await failure).code, fixture.sent.length]).toEqual([code, 2]);
      },
    );

    test("a registration outlasts its lease, and reports why", async () => {
      const fixture = new LeaseFixture();
      const causes: string[] = [];
      const instance = { service: "api", instance: "a", value: "" };
      const registering = fixture.leases.register(instance, {
        onRetry: (it) => causes.push(it.code),
      });
      await fixture.last.respond({ etag: '"a-1"' });
      const { signal } = await registering;
      await fixture.runUntil(20_000);
      await fixture.last.fail(closed());
      const sent = fixture.sent.length;
      await fixture.runUntil(20_250);
      expect([signal.aborted, fixture.sent.length - sent, causes]).toEqual([false, 1, [code]]);
    });

    test("a release is repeated until its timeout", async () => {
      const fixture = new LeaseFixture();
      const releasing = (await fixture.held()).release();
      await nextTurn();
      await fixture.last.fail(closed());
      await fixture.runUntil(60_000);
      await fixture.last.fail(closed());
      expect([await releasing, fixture.sent.length]).toEqual([false, 3]);
    });
  },
);
