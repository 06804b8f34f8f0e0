import { expect, test } from "vitest";
import { assert, AssertionError } from "../../../src/core/assert.ts";

test("assert does not throw when the condition is true", () => {
  expect(() => assert(1 + 1 === 2, "arithmetic")).not.toThrow();
});

test.each([false, 0, "", undefined, null])(
  "assert(%j) throws an AssertionError with the given message",
  (it) => {
    expect(() => assert(it, "what must hold")).toThrow(new AssertionError("what must hold"));
  },
);
