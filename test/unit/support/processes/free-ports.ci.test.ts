import { expect, onTestFinished, test, vi } from "vitest";
import { freePorts } from "../../../support/processes/free-ports.ts";

test("a port is not allocated twice, even while nothing listens on it", async () => {
  const random = vi.spyOn(Math, "random");
  onTestFinished(() => random.mockRestore());
  // Both calls try the same port first.
  random.mockReturnValueOnce(0.5);
  const first = await freePorts(1);
  random.mockReturnValueOnce(0.5);
  expect(await freePorts(1)).not.toEqual(first);
});
