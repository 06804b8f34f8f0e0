// Error responses, which are problem documents (RFC 9457).
import { describe, expect, test } from "vitest";
import { ERROR_DOCS } from "../../../../../src/core/error-docs.ts";
import { ERROR_REASONS, ERRORS, isErrorCode, KvError } from "../../../../../src/core/errors.ts";
import { problemBody, problemHeaders } from "../../../../../src/node/http/response/problem.ts";

const CODES = Object.keys(ERRORS).filter(isErrorCode);

describe("an error response body (RFC 9457)", () => {
  test.each(CODES)(
    "for the code %s has that code's status, outcome, retry advice and documentation link",
    (code) => {
      const { outcome, retry, status = 500 } = ERRORS[code];
      expect(JSON.parse(problemBody(new KvError(code, "the detail"), "request-1"))).toEqual({
        type: `/v1/errors/${code}`,
        title: ERROR_DOCS[code].title,
        status,
        detail: "the detail",
        instance: "request-1",
        code,
        outcome,
        retry,
      });
    },
  );

  // "superseded" belongs to another error code, condition-unmet.
  test.each(ERROR_REASONS.filter((reason) => reason !== "superseded"))(
    "for starting-or-draining includes the reason '%s', which the docs explain",
    (reason) => {
      const error = new KvError("starting-or-draining", "d", { reason });
      expect(JSON.parse(problemBody(error, "r"))).toMatchObject({ code: error.code, reason });
      expect(ERROR_DOCS[error.code].doc).toContain(`\`${reason}\`:`);
    },
  );

  test("includes the error's details, and an explicit outcome overrides the error code's default", () => {
    const facts = { needed: 2, acked: 1, writeId: "w-1", retryAfterMs: 700, deleted: true };
    const error = new KvError("write-unavailable", "d", { ...facts, outcome: "unknown" });
    expect(JSON.parse(problemBody(error, "r"))).toMatchObject({ ...facts, outcome: "unknown" });
  });
});

describe("error response headers", () => {
  test("Retry-After is in whole seconds, rounded up: 1 ms asks for 1 s, 1,001 ms for 2 s", () => {
    const headers = (retryAfterMs: number): string[] =>
      problemHeaders(new KvError("overloaded", "d", { retryAfterMs }));
    expect(headers(1)).toEqual(["Retry-After", "1"]);
    expect(headers(1_000)).toEqual(["Retry-After", "1"]);
    expect(headers(1_001)).toEqual(["Retry-After", "2"]);
  });

  test("a failed condition returns the write id and the key's current ETag", () => {
    const facts = { writeId: "w-1", etag: '"a-b"' };
    const unmet = new KvError("condition-unmet", "d", facts);
    expect(problemHeaders(unmet)).toEqual(["KV-Write-Id", "w-1", "ETag", '"a-b"']);
    expect(JSON.parse(problemBody(unmet, "r"))).toMatchObject(facts);
  });

  test("Allow, Cache-Control and KV-Deleted are set only for the errors they apply to", () => {
    expect(problemHeaders(new KvError("method-not-allowed", "d", { allow: "GET" }))).toEqual([
      "Allow",
      "GET",
    ]);
    expect(problemHeaders(new KvError("key-not-found", "d", { deleted: true }))).toEqual([
      "Cache-Control",
      "no-cache",
      "KV-Deleted",
      "true",
    ]);
    expect(problemHeaders(new KvError("key-not-found", "d", { deleted: false }))).toEqual([
      "Cache-Control",
      "no-cache",
    ]);
    expect(problemHeaders(new KvError("internal", "d"))).toEqual([]);
  });
});
