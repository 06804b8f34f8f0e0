import { describe, expect, test } from "vitest";
import {
  rejectConditionalHeaders,
  conditionOf,
  clientHasVersion,
  isConditionalRead,
} from "../../../../../src/node/http/request/conditions.ts";
import { outcomeOf, thrownBy } from "../../../core/support/outcome.ts";
import { requestWith } from "../request-with.ts";

describe("conditional headers on requests other than single-key writes", () => {
  test.each(["If-None-Match", "If-Modified-Since"])("a read accepts %s", (name) => {
    expect(() => rejectConditionalHeaders(requestWith({ [name]: "*" }), "read")).not.toThrow();
  });

  test.each([
    ["read", "If-Match"],
    ["read", "If-Unmodified-Since"],
    ["write", "If-Match"],
    ["write", "If-None-Match"],
    ["write", "If-Unmodified-Since"],
  ] as const)("a %s rejects %s", (kind, name) => {
    const outcome = outcomeOf(() => rejectConditionalHeaders(requestWith({ [name]: "*" }), kind));
    expect(outcome).toEqual({ error: "conditional-needs-strong-bucket" });
  });
});

describe("the condition of a write", () => {
  const parseCondition = (headers: Readonly<Record<string, string>>) =>
    conditionOf(requestWith(headers));

  test("is undefined without If-Match or If-None-Match", () => {
    expect(
      parseCondition({ "If-Modified-Since": "Fri, 18 Dec 2026 05:00:00 GMT" }),
    ).toBeUndefined();
  });

  test.each([
    ['"a"', ['"a"']],
    [' "a" ,"b",\t"c"', ['"a"', '"b"', '"c"']],
    ['"a,b", "c"', ['"a,b"', '"c"']],
    [', "a",, "b" ,', ['"a"', '"b"']],
    ['""', ['""']],
    [" * ", ["*"]],
  ])("If-Match: %s is parsed as %j", (text, etags) => {
    expect(parseCondition({ "If-Match": text })).toEqual({
      ifMatch: etags,
      ifNoneMatch: undefined,
    });
  });

  test("keeps a weak ETag's W/ prefix in If-Match, but strips it in If-None-Match", () => {
    expect(parseCondition({ "If-Match": 'W/"a"', "If-None-Match": 'W/"a", "b"' })).toEqual({
      ifMatch: ['W/"a"'],
      ifNoneMatch: ['"a"', '"b"'],
    });
  });

  test.each([
    "",
    " ",
    ",",
    "a",
    "'a'",
    '"a',
    '"a" "b"',
    '"a""b"',
    '*, "a"',
    'w/"a"',
    '"a b"',
    '"a"b',
  ])("rejects the malformed ETag list %j", (text) => {
    for (const name of ["If-Match", "If-None-Match"]) {
      const error = thrownBy(() => parseCondition({ [name]: text }));
      expect(error).toMatchObject({ code: "header-invalid" });
      expect(String(error)).toContain(name);
    }
  });

  test("must be a well-formed ETag list of at most 8 KiB", () => {
    // Exactly 8 KiB.
    const many = '"a",'.repeat(2_048);
    expect(parseCondition({ "If-Match": many })?.ifMatch).toHaveLength(2_048);
    expect(outcomeOf(() => parseCondition({ "If-Match": `${many} ` }))).toEqual({
      error: "header-invalid",
    });
    expect(outcomeOf(() => parseCondition({ "If-Match": `${", ".repeat(4_000)}x` }))).toEqual({
      error: "header-invalid",
    });
  });

  test("rejects If-Unmodified-Since, but ignores it if If-Match is present", () => {
    const since = { "If-Unmodified-Since": "Fri, 18 Dec 2026 05:00:00 GMT" };
    expect(outcomeOf(() => parseCondition(since))).toEqual({
      error: "conditional-needs-strong-bucket",
    });
    expect(parseCondition({ ...since, "If-Match": "*" })).toEqual({
      ifMatch: ["*"],
      ifNoneMatch: undefined,
    });
  });
});

test.each([
  ['"a"', true],
  ['W/"a"', true],
  ['"b", "a"', true],
  ["*", true],
  ['"b"', false],
  ["a", false],
])('If-None-Match: %s matches the ETag "a": %s', (text, isMatch) => {
  // `clientHasVersion(request, etag, fitsDate)`: whether the client already has that version.
  expect(clientHasVersion(requestWith({ "If-None-Match": text }), '"a"')).toBe(isMatch);
});

describe("If-Modified-Since (RFC 9110, section 13.1.3)", () => {
  const fitsDate = (sinceMs: number): boolean => sinceMs >= Date.UTC(2026, 0, 1, 12);

  test.each([
    ["Thu, 01 Jan 2026 12:00:00 GMT", true],
    ["Thu, 01 Jan 2026 12:00:01 GMT", true],
    ["Thu, 01 Jan 2026 11:59:59 GMT", false],
    ["yesterday", false],
  ])(
    "with the date %s, a value written at 12:00:00.7 counts as unmodified: %s",
    (since, isMatch) => {
      const request = requestWith({ "If-Modified-Since": since });
      expect(clientHasVersion(request, '"a"', fitsDate)).toBe(isMatch);
      // Without a modification time, no date matches.
      expect(clientHasVersion(request, '"a"')).toBe(false);
      // Only a valid date makes the read conditional.
      expect(isConditionalRead(request)).toBe(since !== "yesterday");
    },
  );

  test("is ignored if If-None-Match is present", () => {
    const since = "Thu, 01 Jan 2026 13:00:00 GMT";
    const request = requestWith({ "If-Modified-Since": since, "If-None-Match": '"b"' });
    expect(clientHasVersion(request, '"a"', fitsDate)).toBe(false);
  });
});
