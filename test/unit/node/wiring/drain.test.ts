import { describe, expect, test } from "vitest";
import { drain } from "../../../../src/node/wiring/drain.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain as drainEvents } from "../../../support/virtual/virtual-cluster.ts";

const NOTICE_MS = 1_000;
const TIMEOUT_MS = 5_000;

/** A node that logs the drain's calls. The test decides when its responses and operations finish. */
class FakeNode {
  readonly time = new VirtualTime({ drain: drainEvents, wallMs: 0 });
  readonly log: string[] = [];
  responsesSent: () => void = () => undefined;
  operationsDone: () => void = () => undefined;

  start(noticeMs = NOTICE_MS): Promise<boolean> {
    const note = (what: string): void => void this.log.push(`${this.time.now()}: ${what}`);
    return drain(
      { noticeMs, timeoutMs: TIMEOUT_MS },
      {
        clock: this.time.clock(),
        edge: {
          drain: () => {
            note("stops accepting connections");
            return new Promise((resolve) => (this.responsesSent = resolve));
          },
          abort: () => note("aborts connections"),
        },
        operations: {
          idle: () => {
            note("waits for operations");
            return new Promise((resolve) => (this.operationsDone = resolve));
          },
        },
      },
    );
  }
}

describe("a graceful shutdown", () => {
  test(`accepts connections during the notice period (${NOTICE_MS} ms), then waits for responses, then for operations`, async () => {
    const node = new FakeNode();
    let hasFinishedInTime: boolean | undefined;
    void node.start().then((result) => (hasFinishedInTime = result));
    await node.time.advance(NOTICE_MS - 1);
    expect(node.log).toEqual([]);

    await node.time.advance(1_001);
    const stopped = `${NOTICE_MS}: stops accepting connections`;
    expect([node.log, hasFinishedInTime]).toEqual([[stopped], undefined]);

    node.responsesSent();
    await drainEvents();
    await node.time.advance(1_000);
    const log = [stopped, `${NOTICE_MS + 1_000}: waits for operations`];
    expect([node.log, hasFinishedInTime]).toEqual([log, undefined]);

    node.operationsDone();
    await drainEvents();
    expect(hasFinishedInTime).toBe(true);
    // The timeout is cancelled, so no connection is aborted later.
    await node.time.advance(10 * TIMEOUT_MS);
    expect(node.log).toEqual(log);
  });

  test("stops accepting connections immediately if the notice period is 0", () => {
    const node = new FakeNode();
    void node.start(0);
    expect(node.log).toEqual(["0: stops accepting connections"]);
  });

  test.each([
    ["clients that never read their responses", false],
    ["operations with distant deadlines", true],
  ])(`ends after notice + timeout (${NOTICE_MS + TIMEOUT_MS} ms) despite %s`, async (_, sent) => {
    const node = new FakeNode();
    const drained = node.start();
    await node.time.advance(NOTICE_MS + 1);
    if (sent) node.responsesSent();
    expect(await node.time.settled(drained, { withinMs: TIMEOUT_MS })).toBe(false);
    expect(node.log.at(-1)).toBe(`${NOTICE_MS + TIMEOUT_MS}: aborts connections`);
  });
});
