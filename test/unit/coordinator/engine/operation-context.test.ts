// `new OperationContext(clock, ms)` is an operation's timeout. `race(promise, phase)` also records how long
// the named phase took.
import { describe, expect, test } from "vitest";
import { OperationContext } from "../../../../src/coordinator/engine/operation-context.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

describe("race", () => {
  test("returns the promise's result or 'deadline', whichever comes first", async () => {
    const time = new VirtualTime({ drain });
    const opContext = new OperationContext(time.clock(), 10);
    expect(await opContext.race(Promise.resolve("in time"), "soon")).toBe("in time");
    const never = opContext.race(new Promise<string>(() => {}), "never");
    expect(await time.settled(never)).toBe("deadline");
    expect(opContext.phases()).toEqual([
      { phase: "soon", ms: 0 },
      { phase: "never", ms: 10 },
    ]);
  });

  test("a rejection after the deadline does not become an unhandled rejection", async () => {
    const time = new VirtualTime({ drain });
    const opContext = new OperationContext(time.clock(), 10);
    await time.advance(20);
    const unhandled: unknown[] = [];
    const note = (reason: unknown): void => void unhandled.push(reason);
    process.on("unhandledRejection", note);
    expect(await opContext.race(Promise.reject(new Error("late")), "late")).toBe("deadline");
    await drain();
    process.off("unhandledRejection", note);
    expect(unhandled).toEqual([]);
  });
});

test("a wait with a limit of its own ends then, and leaves the operation no further time", async () => {
  const time = new VirtualTime({ drain });
  const opContext = new OperationContext(time.clock(), 10);
  await time.advance(2);
  const never = opContext.race(
    new Promise<string>(() => {}),
    "never",
    opContext.deadline.halfway(time.now()),
  );
  expect(await time.settled(never)).toBe("deadline");
  expect(time.now()).toBe(6);
  expect(await opContext.race(Promise.resolve("at once"), "next")).toBe("deadline");
});
