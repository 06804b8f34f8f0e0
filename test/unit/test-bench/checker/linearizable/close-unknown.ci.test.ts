// A write without a response is "open": it may take effect at any later time. To shrink the linearizability search,
// closeUnknown drops it or "closes" it, which gives it an end time.
// Notation: put(version, callTime, endTime), likewise get. A put without an end time has an unknown outcome.
// get(undefined, …) found nothing. `remove` is a delete, whose version names its tombstone. `refused` is a rejected
// put.
import { describe, expect, test } from "vitest";
import { closeUnknown } from "../../../../../src/test-bench/checker/linearizable/close-unknown.ts";
import { get, put, refused, remove } from "../support/operations.ts";

describe("closeUnknown, which simplifies a history for the linearizability check", () => {
  test("drops an unacknowledged write that was never read", () => {
    const read = get("b", 3, 4);
    const written = put("b", 1, 2);
    expect(closeUnknown([put("a", 0), written, read])).toEqual([written, read]);
  });

  test("gives an unacknowledged write the earliest end time of the gets that read it", () => {
    const reads = [get("a", 3, 9), get("a", 4, 5), get("a", 6, 7)];
    expect(closeUnknown([put("a", 0), ...reads])).toEqual([put("a", 0, 5), ...reads]);
  });

  test("gives an unacknowledged delete the end time of a get that saw its tombstone", () => {
    const read = get("d", 3, 4);
    expect(closeUnknown([remove("d", 0), read])).toEqual([remove("d", 0, 4), read]);
  });

  test("drops an unacknowledged write if its version was read only under another key", () => {
    const elsewhere = get("a", 3, 4, { key: "other" });
    expect(closeUnknown([put("a", 0), elsewhere])).toEqual([elsewhere]);
  });

  test("drops failed gets and rejected writes", () => {
    const unanswered = get(undefined, 0, 9, { outcome: "unknown" });
    const failed = get(undefined, 0, 9, { outcome: "not-applied" });
    expect(closeUnknown([unanswered, failed, refused("a", 0, 1)])).toEqual([]);
  });

  test("drops an unacknowledged write that only a get of unknown outcome read", () => {
    const claimed = get("a", 1, 2, { outcome: "unknown" });
    expect(closeUnknown([put("a", 0), claimed])).toEqual([]);
  });

  test("never gives a write an end time before its call time", () => {
    const early = get("a", 0, 1);
    expect(closeUnknown([early, put("a", 5)])).toEqual([early, put("a", 5, 5)]);
  });

  test("gives an unacknowledged write the end time of a successful write that was conditional on it", () => {
    const next = put("b", 1, 2, { condition: { version: "a", timestamp: undefined } });
    expect(closeUnknown([put("a", 0), next])).toEqual([put("a", 0, 2), next]);
  });

  test("keeps an unacknowledged delete unchanged if another operation found the key absent", () => {
    // A condition without a version means "if absent".
    const created = put("a", 1, 2, { condition: { version: undefined, timestamp: undefined } });
    expect(closeUnknown([remove("d", 0), put("b", 0), created])).toEqual([remove("d", 0), created]);
  });

  test("keeps an unacknowledged attempt unchanged if a get may have read another attempt of the same write", () => {
    const [acknowledged, open, read] = [put("a", 0, 1), put("a", 0), get("a", 2, 3)];
    expect(closeUnknown([acknowledged, open, read])).toEqual([acknowledged, open, read]);
  });
});
