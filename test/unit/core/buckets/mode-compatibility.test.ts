import { describe, expect, test } from "vitest";
import { ERRORS } from "../../../../src/core/errors.ts";
import { parseBucketName } from "../../../../src/core/ids.ts";
import { checkModeCompatibility } from "../../../../src/core/buckets/mode-compatibility.ts";
import { thrownBy } from "../support/outcome.ts";

const BUCKET = parseBucketName("b1");
const CONDITION = { condition: { ifMatch: ["*"] } };

describe("what a request asks for and its bucket does not offer is refused, never ignored", () => {
  test.each([
    ["strong", { r: "all" }, "bucket-mode-unfit", "takes no 'r'"],
    ["strong", { w: 1 }, "bucket-mode-unfit", "takes no 'w'"],
    ["strong", { durability: "sync" }, "bucket-mode-unfit", "takes no 'durability'"],
    ["strong", { context: "c" }, "bucket-mode-unfit", "no causal context"],
    ["lww", { context: "c" }, "bucket-mode-unfit", "no causal context"],
    ["lww", CONDITION, "conditional-needs-strong-bucket", "mode lww"],
    ["siblings", CONDITION, "conditional-needs-strong-bucket", "mode siblings"],
  ] as const)("mode %s, %j: %s", (mode, asked, code, detail) => {
    const error = thrownBy(() => checkModeCompatibility(BUCKET, mode, asked));
    expect(error).toMatchObject({ code });
    expect(ERRORS[code].status).toBe(409);
    expect(String(error)).toContain("'b1'");
    expect(String(error)).toContain(detail);
  });

  test.each([
    ["strong", CONDITION],
    ["strong", {}],
    ["lww", { r: 1, w: 1, durability: "async" }],
    ["siblings", { r: 1, w: 1, durability: "async", context: "c" }],
  ] as const)("mode %s offers %j", (mode, asked) => {
    expect(() => checkModeCompatibility(BUCKET, mode, asked)).not.toThrow();
  });
});
