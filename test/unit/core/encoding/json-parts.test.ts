// `hasMoreJsonParts(bytes, limit)` limits the complexity of a JSON body before it is parsed, by
// counting the characters { [ , and : outside strings.

import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { hasMoreJsonParts } from "../../../../src/core/encoding/json-parts.ts";

describe("hasMoreJsonParts", () => {
  test.each([
    ["{}", 1],
    ['{"a":[1,{"b":null}]}', 6],
    ['{"a,[{:":"\\",[{:\\\\"}', 2],
    ['"\\\\",[]', 2],
    ["[[[[", 4],
  ])("counts the structural characters outside strings in %s: %i", (json, parts) => {
    expect(hasMoreJsonParts(utf8(json), parts - 1)).toBe(true);
    expect(hasMoreJsonParts(utf8(json), parts)).toBe(false);
  });
});
