import { setImmediate as nextTurn } from "node:timers/promises";
import { onTestFinished, vi } from "vitest";
import { KvClient } from "../../src/client/client.ts";
import { FakeNode, WRITTEN } from "./fakes/fake-node.ts";

export interface ManualClock {
  /** Fires the timers that are due within `ms`, and lets the code behind them run. */
  readonly advance: (ms: number) => Promise<void>;
}

/**
 * Freezes `setTimeout` and `performance.now` until the test ends; sockets stay real. A timeout then fires only when the
 * test advances the clock, however slow the machine is, and code that wrongly waits for a timer hangs the test.
 */
export async function manualClock(): Promise<ManualClock> {
  await startUndiciTimer();
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  onTestFinished(() => void vi.useRealTimers());
  return {
    advance: async (ms) => {
      await vi.advanceTimersByTimeAsync(ms);
      // The client handles a timeout in an immediate.
      await nextTurn();
      await nextTurn();
    },
  };
}

/**
 * undici creates one timer on its first request and keeps it permanently. A frozen one would affect
 * later tests.
 */
async function startUndiciTimer(): Promise<void> {
  await using node = await FakeNode.open(() => WRITTEN);
  await using client = new KvClient({ endpoints: node.url });
  await client.put("k", "v");
}
