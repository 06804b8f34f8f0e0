import { describe, expect, test } from "vitest";
import { sleep, type Clock } from "../../src/ports/clock.ts";

export interface ClockHarness {
  readonly clock: Clock;
  /** Lets time pass until the promise settles. */
  readonly settled: <T>(promise: Promise<T>) => Promise<T>;
}

/** The contract of Clock. */
export function clockSuite(name: string, makeHarness: () => ClockHarness): void {
  describe(`clock: ${name}`, () => {
    test("now() is finite and monotonic", async () => {
      const { clock, settled } = makeHarness();
      let last = clock.now();
      expect(Number.isFinite(last)).toBe(true);
      for (let i = 0; i < 20; i++) {
        await settled(sleep(clock, i % 3));
        expect(clock.now()).toBeGreaterThanOrEqual(last);
        last = clock.now();
      }
    });

    test("wallMs is whole milliseconds since 1970", () => {
      const { clock } = makeHarness();
      expect(Number.isSafeInteger(clock.wallMs())).toBe(true);
      expect(clock.wallMs()).toBeGreaterThan(Date.UTC(2020, 0, 1));
    });

    test("after() fires once, asynchronously and not before the delay", async () => {
      const { clock, settled } = makeHarness();
      const startedAt = clock.now();
      let calls = 0;
      const fired = new Promise<number>((resolve) => {
        clock.after(10, () => {
          calls += 1;
          resolve(clock.now());
        });
      });
      expect(calls).toBe(0);
      // System timers have a resolution of 1 ms.
      expect((await settled(fired)) - startedAt).toBeGreaterThanOrEqual(9);
      await settled(sleep(clock, 20));
      expect(calls).toBe(1);
    });

    test("a zero or negative delay still fires asynchronously", async () => {
      const { clock, settled } = makeHarness();
      const order: string[] = [];
      const fired = Promise.all(
        [0, -5].map(
          (delayMs) =>
            new Promise<void>((resolve) => {
              clock.after(delayMs, () => {
                order.push("timer");
                resolve();
              });
            }),
        ),
      );
      order.push("caller");
      await settled(fired);
      expect(order).toEqual(["caller", "timer", "timer"]);
    });

    test("timers fire in deadline order", async () => {
      const { clock, settled } = makeHarness();
      const order: number[] = [];
      for (const delayMs of [40, 5, 20]) clock.after(delayMs, () => order.push(delayMs));
      await settled(sleep(clock, 60));
      expect(order).toEqual([5, 20, 40]);
    });

    test("a cancelled timer does not fire, and cancelling twice or too late does nothing", async () => {
      const { clock, settled } = makeHarness();
      let calls = 0;
      const cancelled = clock.after(1, () => (calls += 10));
      const fires = clock.after(1, () => (calls += 1));
      cancelled.cancel();
      cancelled.cancel();
      await settled(sleep(clock, 10));
      fires.cancel();
      expect(calls).toBe(1);
    });

    test("soon() fires once, after the caller and all pending microtasks", async () => {
      const { clock, settled } = makeHarness();
      const order: string[] = [];
      const soon = new Promise<void>((resolve) => {
        clock.soon(() => {
          order.push("soon");
          resolve();
        });
      });
      void (async () => {
        for (let i = 0; i < 50; i++) await Promise.resolve();
        order.push("promises");
      })();
      order.push("caller");
      await settled(soon);
      await settled(sleep(clock, 5));
      expect(order).toEqual(["caller", "promises", "soon"]);
    });

    test("soon() callbacks run in FIFO order", async () => {
      const { clock, settled } = makeHarness();
      const order: number[] = [];
      for (let i = 0; i < 5; i++) clock.soon(() => order.push(i));
      await settled(sleep(clock, 5));
      expect(order).toEqual([0, 1, 2, 3, 4]);
    });
  });
}
