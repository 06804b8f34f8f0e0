import { describe, expect, test } from "vitest";
import { ERROR_DOCS } from "../../../src/core/error-docs.ts";
import { ERRORS, isErrorCode, KvError, type ErrorCode } from "../../../src/core/errors.ts";
import { errorBytes } from "../../../src/core/messages/error.ts";

const CODES = Object.keys(ERRORS).filter(isErrorCode);

/** Statuses that docs/errors.md lists for errors, and nginx's own 502. */
const STATUSES = [
  400, 401, 403, 404, 405, 408, 409, 410, 412, 413, 414, 415, 421, 422, 424, 428, 429, 431, 500,
  502, 503, 504, 507,
];

describe("the error code definitions", () => {
  test.each(CODES)("%s has a title, a description and a documented status", (code) => {
    const { status, outcome, retry } = ERRORS[code];
    const { title, doc } = ERROR_DOCS[code];
    expect(code).toMatch(/^[a-z]+(-[a-z]+)*$/);
    // A title is capitalised and has no full stop. A description consists of full sentences.
    expect(title).toMatch(/^[A-Z].*[^.]$/);
    expect(doc).toMatch(/^(?:[A-Z`]|nginx).*\.$/);
    expect([undefined, ...STATUSES]).toContain(status);
    expect(["not-applied", "unknown"]).toContain(outcome);
    expect(["no", "same-write-id", "after"]).toContain(retry);
  });

  test("errors with an unknown outcome advise a retry with the same write id, with two exceptions", () => {
    const unknown = CODES.filter((code) => ERRORS[code].outcome === "unknown");
    expect(unknown).toContain("write-unknown");
    // The exceptions are work that outlived its lock, and a retry that came too late to be recognised.
    expect(unknown.filter((code) => ERRORS[code].retry !== "same-write-id")).toEqual([
      "lease-lost",
      "increment-unknown",
    ]);
  });

  test("every 4xx and 503 error has the outcome not-applied", () => {
    const rejections = CODES.filter((code) => {
      const { status } = ERRORS[code];
      return status === 503 || (status !== undefined && status < 500);
    });
    expect(rejections.length).toBeGreaterThan(10);
    expect(rejections.filter((code) => ERRORS[code].outcome !== "not-applied")).toEqual([]);
  });

  test("every 429 and 503 error advises a retry after a delay", () => {
    const retryable = CODES.filter((code) => [429, 503].includes(ERRORS[code].status ?? 0));
    expect(retryable).toContain("overloaded");
    expect(retryable.filter((code) => ERRORS[code].retry !== "after")).toEqual([]);
  });
});

describe("KvError", () => {
  test("takes its status, outcome and retry advice from the definition of its code", () => {
    for (const code of CODES) {
      const error = new KvError(code, "detail");
      expect(error.status).toBe(ERRORS[code].status ?? 500);
      expect(error.outcome).toBe(ERRORS[code].outcome);
      expect(error.retry).toBe(ERRORS[code].retry);
      expect(error).toMatchObject({ name: "KvError", code, message: "detail", data: {} });
      expect(error).toBeInstanceOf(Error);
    }
  });

  test("lets an explicit outcome override the default for its code", () => {
    const error = new KvError("write-unavailable", "detail", { outcome: "unknown" });
    expect(error.outcome).toBe("unknown");
    expect(new KvError("write-unknown", "d", { outcome: "not-applied" }).outcome).toBe(
      "not-applied",
    );
  });

  test("has status 504 instead of 503 if the operation timed out", () => {
    expect(new KvError("read-unconfirmed", "d", { atDeadline: true }).status).toBe(504);
    expect(new KvError("read-unconfirmed", "d", { atDeadline: false }).status).toBe(503);
  });

  test("omits data.reason when it is serialised for a peer", () => {
    const error = new KvError("starting-or-draining", "d", {
      reason: "paused",
      outcome: "unknown",
    });
    expect(new TextDecoder().decode(errorBytes(error))).toBe(
      '{"code":"starting-or-draining","detail":"d","data":{"outcome":"unknown"}}',
    );
  });

  test("keeps its cause", () => {
    const cause = new Error("below");
    expect(new KvError("internal", "d", {}, { cause }).cause).toBe(cause);
  });
});

describe("isErrorCode", () => {
  test("accepts every code, and rejects misspellings and Object.prototype properties", () => {
    const codes: readonly ErrorCode[] = CODES;
    expect(codes).toHaveLength(Object.keys(ERRORS).length);
    const others = ["", "toString", "__proto__", "constructor", "Internal", "write_unknown"];
    expect(others.filter(isErrorCode)).toEqual([]);
  });
});
