import { expect, test } from "vitest";
import { LeadingSlashes, SAMPLE_MIN } from "../../../../src/core/buckets/leading-slashes.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";

/** In `pattern`, # stands for the key's number. */
function warningAfter(count: number, pattern: string, segments?: number): string | undefined {
  const keys = new LeadingSlashes();
  for (let at = 0; at < count; at++) keys.add(utf8(pattern.replace("#", `${at}`)));
  return keys.warning("b", segments);
}

test("one key with a leading slash is enough for a warning if the partition key has one segment", () => {
  expect(warningAfter(1, "/a/b", 1)).toContain("share the empty partition key");
});

test("with two segments, the warning needs many keys that share their first name", () => {
  expect(warningAfter(SAMPLE_MIN, "/user/#/cart", 2)).toContain("the partition key '/user'");
  expect(warningAfter(SAMPLE_MIN - 1, "/user/#/cart", 2)).toBeUndefined();
});

test.each([
  ["/user/#/cart", 3],
  ["/#/cart", 2],
  ["/user/same", 2],
  ["/user/#", undefined],
])("the keys %s with %s segments cause no warning", (pattern, segments) => {
  expect(warningAfter(2 * SAMPLE_MIN, pattern, segments)).toBeUndefined();
});
