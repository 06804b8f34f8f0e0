// The session token checker: a client never goes back behind a timestamp that it has read or written.
// Notation: put(version, callTime, endTime), likewise get. A put without an end time has an unknown outcome.
// get(undefined, …) found nothing.
// inSession(timestamp, client) marks an R=W=1 request that sent a session token, and wrote or read that timestamp.
import { describe, expect, test } from "vitest";
import type { Operation } from "../../../../../src/test-bench/checker/history.ts";
import { sessionFloor } from "../../../../../src/test-bench/checker/sessions/session-floor.ts";
import { get, history, put } from "../support/operations.ts";

const inSession = (timestamp: number | undefined, client = 1): Partial<Operation> => ({
  client,
  timestamp,
  inSession: true,
  r: 1,
  w: 1,
});

function isViolation(...operations: readonly Operation[]): boolean {
  return sessionFloor(history(operations)).verdict === "false";
}

describe("the session token checker", () => {
  test("a get must not return an older version than the client wrote or read, even with R=W=1", () => {
    const ownWrite = put("a", 0, 1, inSession(5));
    expect(isViolation(ownWrite, get("z", 2, 3, inSession(4)))).toBe(true);
    expect(isViolation(ownWrite, get(undefined, 2, 3, inSession(undefined)))).toBe(true);
    expect(isViolation(ownWrite, get("a", 2, 3, inSession(5)))).toBe(false);
    const read = get("b", 2, 3, inSession(9));
    expect(isViolation(ownWrite, read, get("a", 4, 5, inSession(5)))).toBe(true);
  });

  test("a write must be newer than every version of the key that the client read or attempted", () => {
    const read = get("b", 0, 1, inSession(9));
    const unacknowledgedWrite = put("t", 2, undefined, inSession(12));
    const next = (timestamp: number) => put("w", 4, 5, inSession(timestamp));
    expect(isViolation(read, next(9))).toBe(true);
    expect(isViolation(read, next(10))).toBe(false);
    expect(isViolation(read, unacknowledgedWrite, next(11))).toBe(true);
    expect(isViolation(read, { ...next(3), key: "other" })).toBe(false);
  });

  test("accepts a write without a timestamp, and an empty get after an expiry", () => {
    const ownWrite = put("a", 0, 1, inSession(5));
    expect(isViolation(ownWrite, put("b", 2, 3, inSession(undefined)))).toBe(false);
    const expires = put("a", 0, 1, { ...inSession(5), expiresAt: 10 });
    expect(isViolation(expires, get(undefined, 20, 21, inSession(undefined)))).toBe(false);
  });

  test("a retry may keep its original timestamp, and an unacknowledged write need not be visible", () => {
    const write = put("a", 0, undefined, inSession(5));
    const read = get("b", 2, 3, inSession(9));
    expect(isViolation(write, read, put("a", 4, 5, inSession(5)))).toBe(false);
    expect(isViolation(put("t", 0, undefined, inSession(12)), read)).toBe(false);
    const refused = put("t", 2, 3, { ...inSession(12), outcome: "not-applied" });
    expect(isViolation(refused, put("w", 4, 5, inSession(11)))).toBe(false);
  });

  test("the guarantee does not cover other clients, or requests without a session token", () => {
    const ownWrite = put("a", 0, 1, inSession(5));
    expect(isViolation(ownWrite, get("z", 2, 3, inSession(4, 2)))).toBe(false);
    expect(isViolation(ownWrite, get("z", 2, 3, { client: 1, timestamp: 4, r: 1 }))).toBe(false);
  });
});
