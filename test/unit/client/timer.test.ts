import { expect, onTestFinished, test, vi } from "vitest";
import { setTimeout } from "../../../src/client/timer.ts";

test("a deadline that has passed gives no negative delay, of which Node.js would warn", async () => {
  const timers = vi.spyOn(globalThis, "setTimeout");
  onTestFinished(() => timers.mockRestore());
  await new Promise<void>((resolve) => void setTimeout(resolve, -0.5));
  expect(timers).toHaveBeenCalledWith(expect.any(Function), 0);
});
