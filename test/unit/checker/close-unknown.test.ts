// A write without a response is "open": it may take effect at any later time. To shrink the linearizability search,
// closeUnknown drops it or "closes" it, which gives it an end time.
// Notation: put(version, callTime, endTime), likewise get. A put without an end time has an unknown outcome.
import { describe, expect, test } from "vitest";
import { closeUnknown } from "../../../src/checker/linearizable/close-unknown.ts";
import { get, put, refused, remove } from "./support/operations.ts";

describe("closeUnknown resolves operations of unknown outcome", () => {
  test("a write that was never read is dropped", () => {
    const read = get("b", 3, 4);
    const written = put("b", 1, 2);
    expect(closeUnknown([put("a", 0), written, read])).toEqual([written, read]);
  });

  test("a write that was read is closed at the earliest end of a get that saw it", () => {
    const reads = [get("a", 3, 9), get("a", 4, 5), get("a", 6, 7)];
    expect(closeUnknown([put("a", 0), ...reads])).toEqual([put("a", 0, 5), ...reads]);
  });

  test("a delete is closed at the end of a get that saw its tombstone", () => {
    const read = get("d", 3, 4);
    expect(closeUnknown([remove("d", 0), read])).toEqual([remove("d", 0, 4), read]);
  });

  test("a get of the same version under another key does not close a write", () => {
    const elsewhere = get("a", 3, 4, { key: "other" });
    expect(closeUnknown([put("a", 0), elsewhere])).toEqual([elsewhere]);
  });

  test("a get that was not answered is dropped, as is a write without effect", () => {
    const unanswered = get(undefined, 0, 9, { outcome: "unknown" });
    const failed = get(undefined, 0, 9, { outcome: "not-applied" });
    expect(closeUnknown([unanswered, failed, refused("a", 0, 1)])).toEqual([]);
  });

  test("a get of unknown outcome does not close a write, even if it has a version", () => {
    const claimed = get("a", 1, 2, { outcome: "unknown" });
    expect(closeUnknown([put("a", 0), claimed])).toEqual([]);
  });

  test("a write is never closed before its call, even if a get of it ended earlier", () => {
    const early = get("a", 0, 1);
    expect(closeUnknown([early, put("a", 5)])).toEqual([early, put("a", 5, 5)]);
  });

  test("a write is closed at the end of a successful write that was conditional on it", () => {
    const next = put("b", 1, 2, { condition: { version: "a", timestamp: undefined } });
    expect(closeUnknown([put("a", 0), next])).toEqual([put("a", 0, 2), next]);
  });

  test("an unread delete stays open if another operation found the key absent", () => {
    const created = put("a", 1, 2, { condition: { version: undefined, timestamp: undefined } });
    expect(closeUnknown([remove("d", 0), put("b", 0), created])).toEqual([remove("d", 0), created]);
  });

  test("an attempt stays open if the get may have read another attempt of the same version", () => {
    const [acknowledged, open, read] = [put("a", 0, 1), put("a", 0), get("a", 2, 3)];
    expect(closeUnknown([acknowledged, open, read])).toEqual([acknowledged, open, read]);
  });
});
