import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { Operation } from "../../../../src/checker/history.ts";
import { liveness } from "../../../../src/checker/guarantees/liveness.ts";
import { forAll } from "../../core/support/for-all.ts";
import { get, put, refused } from "../support/operations.ts";

/** Nothing is broken from 100 to 200, and an answer takes 10 at most. */
const CALM = { responseLimit: 10, calm: [{ from: 100, to: 200 }] };

describe("while nothing is broken", () => {
  test("an operation succeeds within its bound", () => {
    expect(liveness([put("a", 100, 110), get("a", 190, 200)], CALM)).toMatchObject({
      verdict: "true",
      examined: 2,
    });
  });

  test.each<[string, Operation, string]>([
    ["waits", put("a", 100), "had no response within 10 although no fault was active"],
    ["is answered late", put("a", 100, 111), "had no response within 10"],
    ["fails", refused("a", 100, 101), "failed (not-applied) although no fault was active"],
    [
      "fails with a code",
      { ...refused("a", 100, 101), error: "write-unavailable" },
      "failed (write-unavailable)",
    ],
  ])("one that %s is stuck on a fault that is over", (_how, operation, says) => {
    const { verdict, violations } = liveness([operation], CALM);
    expect(verdict).toBe("false");
    expect(violations[0]?.operations).toEqual([operation]);
    expect(violations[0]?.sentence).toContain(says);
  });

  test("a refusal that the product owes is excused, and waiting is not", () => {
    const options = { ...CALM, excused: ["too-many-siblings"] };
    const error = "too-many-siblings";
    expect(liveness([{ ...refused("a", 100, 101), error }], options).verdict).toBe("true");
    expect(liveness([{ ...refused("a", 100, 111), error }], options).verdict).toBe("false");
  });
});

test("what was called while something was broken, or too late to have its bound, is not judged", () => {
  const seen = [put("a", 99), put("b", 191), put("c", 300)];
  expect(liveness(seen, CALM)).toMatchObject({ verdict: "true", examined: 0 });
});

test("without a calm time nothing is proven", () => {
  expect(liveness([put("a", 0, 1)], { responseLimit: 10, calm: [] }).verdict).toBe("unknown");
});

test("of any operations and calm times, what the definition spelt out says", () => {
  const time = fc.nat(30);
  const operations = fc.array(
    fc
      .tuple(time, fc.option(fc.nat(8), { nil: undefined }))
      .map(([call, lasts]) => put("a", call, lasts === undefined ? undefined : call + lasts)),
    { maxLength: 7 },
  );
  const calms = fc.array(
    time.chain((from) => fc.nat(20).map((lasts) => ({ from, to: from + lasts }))),
    { minLength: 1, maxLength: 3 },
  );
  const responseLimit = 5;
  forAll([operations, calms], (seen, calm) => {
    const isStuck = (it: Operation): boolean =>
      calm.some(({ from, to }) => it.call >= from && it.call + responseLimit <= to) &&
      !(it.end !== undefined && it.end - it.call <= responseLimit);
    const expected = seen.some(isStuck) ? "false" : "true";
    expect(liveness(seen, { responseLimit, calm }).verdict).toBe(expected);
  });
});
