// `update()` is a compare-and-set loop. Each round reads the key, calls the merge function, and
// writes with If-Match.
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { ContentionBackoff } from "../../../../src/client/updating/contention-backoff.ts";
import {
  FakeNode,
  WRITTEN,
  found,
  problem,
  type Behaviour,
} from "../../../support/fakes/fake-node.ts";
import { errorOf } from "../support.ts";
import { eventually } from "../../../support/eventually.ts";
import { manualClock } from "../../../support/manual-clock.ts";

/** Simulates a counter that accepts a write only if If-Match has its current ETag. */
function counter(): { readonly behave: Behaviour; readonly value: () => number } {
  let value = 0;
  const behave: Behaviour = ({ method, headers, body }) => {
    if (method === "GET") return found(String(value), { etag: `"${value}"` });
    if (headers["if-match"] !== `"${value}"`) return problem("condition-unmet");
    value = Number(body);
    return WRITTEN;
  };
  return { behave, value: () => value };
}

const plusOne = ([hits]: readonly { text: () => string | undefined }[]): string =>
  `${Number(hits?.text()) + 1}`;

test("one client's concurrent updates of a key run in sequence and never conflict", async () => {
  const { behave, value } = counter();
  await using node = await FakeNode.open(behave);
  await using client = new KvClient({ endpoints: node.url });
  await Promise.all(Array.from({ length: 100 }, () => client.update("hits", plusOne)));
  expect(value()).toBe(100);
  // One read and one write per update, so none was repeated.
  expect(node.requests).toHaveLength(200);
});

test("concurrent updates from five clients are all applied exactly once", async () => {
  const { behave, value } = counter();
  await using node = await FakeNode.open(behave);
  const clients = Array.from({ length: 5 }, () => new KvClient({ endpoints: node.url }));
  const all = clients.flatMap((client) =>
    Array.from({ length: 10 }, () => client.update("hits", plusOne)),
  );
  await Promise.all(all);
  expect(value()).toBe(50);
  await Promise.all(clients.map((client) => client.close()));
});

test("an update that conflicts in every round fails with contention, not condition-unmet", async () => {
  await using node = await FakeNode.open(({ method }) =>
    method === "GET" ? found("1") : problem("condition-unmet", { etag: '"e2"' }),
  );
  await using client = new KvClient({ endpoints: node.url });
  // Stop by roundsMax, not by timeout: a write that times out has an unknown outcome.
  const error = await errorOf(client.update("hits", plusOne, { roundsMax: 5, timeoutMs: 60_000 }));
  expect(error).toMatchObject({ code: "contention", outcome: "not-applied" });
  expect(error.message).toMatch(/conflicted with other writers for 5 rounds/);
});

test("an update whose merge hangs fails at its timeout, and the next one runs", async () => {
  const clock = await manualClock();
  const { behave, value } = counter();
  await using node = await FakeNode.open(behave);
  await using client = new KvClient({ endpoints: node.url });
  const merge = vi.fn<() => Promise<never>>(() => new Promise(() => undefined));
  const hung = errorOf(client.update("hits", merge, { timeoutMs: 100 }));
  const next = client.update("hits", plusOne);
  await eventually(() => expect(merge).toHaveBeenCalled());
  await clock.advance(100);
  expect(await hung).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
  await next;
  expect(value()).toBe(1);
});

test("updates queued behind a hung update can be aborted, and do not each wait for a separate timeout", async () => {
  const clock = await manualClock();
  await using node = await FakeNode.open(() => "hang");
  await using client = new KvClient({ endpoints: node.url, timeoutMs: 500, attemptsMax: 1 });
  const first = errorOf(client.update("hits", plusOne));
  const control = new AbortController();
  const second = client.update("hits", plusOne, { signal: control.signal });
  await sleep(0);
  control.abort(new Error("cancelled"));
  await expect(second).rejects.toThrow("cancelled");
  // Updates queued for a stuck key must fail together, not one timeout after another.
  const others = Array.from({ length: 20 }, () => errorOf(client.update("hits", plusOne)));
  await eventually(() => expect(node.requests).toHaveLength(1));
  // One by one they would take 21 timeouts.
  for (let timeouts = 0; timeouts < 3; timeouts += 1) await clock.advance(500);
  await first;
  for (const { outcome } of await Promise.all(others)) expect(outcome).toBe("not-applied");
});

test("the backoff between updates grows after conflicts and shrinks after successes", () => {
  // `lose` records a conflict, adds 1.5 × tookMs to the backoff and returns the pause before the
  // retry. `win(now)` records a success. `begin(now)` returns the pause before a new update.
  // `isFree` means that no backoff is left.
  const backoff = new ContentionBackoff(() => 0.5);
  expect([backoff.begin(0), backoff.isFree]).toEqual([0, true]);
  expect(backoff.lose({ tookMs: 40, lostMs: 40, leftMs: 5_000 })).toBe(80);
  backoff.win(1_000);
  // The success shrinks the backoff of 60 ms to three quarters.
  expect(backoff.begin(1_000)).toBe(45);
  // 30 of those 45 ms have passed.
  expect(backoff.begin(1_030)).toBe(15);
  // An update that is running out of time retries sooner.
  expect(backoff.lose({ tookMs: 40, lostMs: 40, leftMs: 100 })).toBe(30);
  while (!backoff.isFree) backoff.win(2_000);
  expect(backoff.begin(2_000)).toBeLessThan(1);
});
