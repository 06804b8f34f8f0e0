import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { Reading } from "../../../../src/client/responses/reading.ts";
import { decodeText } from "../../../../src/pages/console/keys/value/content/charset.ts";
import { textDraft } from "../../../../src/pages/console/keys/write/draft.ts";
import {
  defaultExpiry,
  latestExpiry,
  ttlSecondsOf,
} from "../../../../src/pages/console/keys/write/expiry/expiry.ts";
import { guardOf, isSame } from "../../../../src/pages/console/keys/write/guard.ts";
import { WriteConflict, Write } from "../../../../src/pages/console/keys/write/write.ts";
import type { Attempt } from "../../../../src/pages/console/keys/write/write.ts";
import { editable, edited } from "../../../../src/pages/console/keys/write/line-ends.ts";
import { forAll } from "../../core/support/for-all.ts";

const found = (etag: string, context?: string) => ({ kind: "value", etag, context }) as Reading;
const absent = (context?: string) => ({ kind: "absent", context }) as Reading;

describe("a write says what its writer has seen", () => {
  test("in a strong bucket as a condition", () => {
    expect(guardOf("strong", found('"1"'))).toEqual({ "If-Match": '"1"' });
    expect(guardOf("strong", absent())).toEqual({ "If-None-Match": "*" });
  });

  test("in a bucket of siblings as its context, also of a key without a value", () => {
    expect(guardOf("siblings", found('"1"', "c"))).toEqual({ "KV-Context": "c" });
    expect(guardOf("siblings", absent("c"))).toEqual({ "KV-Context": "c" });
  });

  test("elsewhere by looking before it, because such buckets take neither", () => {
    expect(guardOf("lww", found('"1"'))).toEqual({});
    expect(isSame(found('"1"'), found('"1"'))).toBe(true);
    expect(isSame(found('"1"'), found('"2"'))).toBe(false);
    expect(isSame(found('"1"'), absent())).toBe(false);
    expect(isSame(absent(), absent())).toBe(true);
  });
});

test("a value that is edited keeps the time that it had left", () => {
  const now = Date.parse("2026-01-01T00:00:00Z");
  expect(ttlSecondsOf({ kind: "keep", at: "2026-01-01T00:01:00.5Z" }, now)).toBe(61);
  expect(ttlSecondsOf({ kind: "keep", at: "2025-01-01T00:00:00Z" }, now)).toBe(1);
  expect(ttlSecondsOf({ kind: "bucket" }, now)).toBeUndefined();
  expect(ttlSecondsOf({ kind: "after", count: 2, unit: "hours" }, now)).toBe(7_200);
});

test("a write never inherits an expiry that has passed, and a merge outlives all its siblings", () => {
  const [early, late] = ["2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"];
  expect(defaultExpiry(late, Date.parse(early))).toEqual({ kind: "keep", at: late });
  expect(defaultExpiry(early, Date.parse(early))).toEqual({ kind: "bucket" });
  expect(latestExpiry([{ expiresAt: late }, { expiresAt: early }])).toBe(late);
  expect(latestExpiry([{ expiresAt: early }, { expiresAt: undefined }])).toBeUndefined();
});

describe("typed text", () => {
  test.each([
    ["text/plain", "ü", [0xc3, 0xbc]],
    ['text/plain; charset="UTF-8"', "ü", [0xc3, 0xbc]],
    ["text/plain; charset=iso-8859-1", "üß", [0xfc, 0xdf]],
    ["text/csv;charset=windows-1251", "я", [0xff]],
    ["text/plain; charset=unknown", "a", [0x61]],
  ])("is stored in the charset of %s", (type, text, bytes) => {
    expect([...(textDraft(text, type).content?.value ?? [])]).toEqual(bytes);
    expect(decodeText(Uint8Array.from(bytes), type)).toBe(text);
  });

  test.each([
    ["iso-8859-1", "€"],
    ["us-ascii", "ü"],
    ["utf-16", "a"],
  ])("cannot be saved as %s if it has %s", (charset, text) => {
    const { content, warning } = textDraft(text, `text/plain; charset=${charset}`);
    expect(content).toBeUndefined();
    expect(warning).toContain(`“${text}” as ${charset}`);
  });

  test("needs confirmation if it is invalid JSON under a JSON content type", () => {
    expect(textDraft("{}\n{}", "application/ld+json").warning).toContain("not valid JSON");
    expect(textDraft("{}", "application/json").warning).toBeUndefined();
    expect(textDraft("{}\n{}", "application/x-ndjson").warning).toBeUndefined();
  });
});

test("an edit that changes nothing gives the same text, whatever ends its lines", () => {
  const text = fc.array(fc.constantFrom("a", "\n", "\r\n", "\r")).map((parts) => parts.join(""));
  forAll([text], (original) => {
    const found = editable(original);
    if (found === undefined) return;
    expect(found.text).not.toContain("\r");
    expect(edited(found.text, found)).toBe(original);
  });
  expect(editable("a\r\nb\r\n")?.text).toBe("a\nb\n");
  expect(editable("a\r\nb\n")).toBeUndefined();
});

describe("a write", () => {
  const error = new Error("why");
  const SEEN = found('"1"');

  /** A write to a key that holds these in turn, and what becomes of its attempts. */
  function started(mode: string, holds: readonly Reading[], attempts: readonly Attempt["kind"][]) {
    const sent: unknown[] = [];
    const [readings, outcomes] = [holds.values(), attempts.values()];
    const plan = { bucket: "b", key: "k", mode, seen: SEEN, content: undefined };
    const write = new Write(plan, "w1", {
      read: async () => readings.next().value ?? absent(),
      write: async (_, headers) => {
        sent.push(headers);
        const kind = outcomes.next().value ?? "failed";
        return kind === "written" ? { kind } : { kind, error };
      },
    });
    return { write, sent };
  }
  const own = { ...found('"2"'), writeId: "w1" } as Reading;

  test("goes over nothing that its writer has not seen (lww)", async () => {
    const { write, sent } = started("lww", [found('"2"')], []);
    await expect(write.send()).rejects.toThrow("so nothing was written");
    expect(sent).toEqual([]);
  });

  test("tells what is there when its condition does not hold (strong)", async () => {
    const { write, sent } = started("strong", [found('"2"')], ["unmet"]);
    await expect(write.send()).rejects.toThrow(WriteConflict);
    expect(sent).toEqual([{ "If-Match": '"1"', "KV-Write-Id": "w1" }]);
  });

  test("is sent again as the same write while it is in doubt", async () => {
    const { write, sent } = started("strong", [], ["in-doubt", "written"]);
    await expect(write.send()).rejects.toThrow(error);
    expect(write.isOutcomeUnknown).toBe(true);
    await write.send();
    expect(sent).toEqual([
      { "If-Match": '"1"', "KV-Write-Id": "w1" },
      { "If-Match": '"1"', "KV-Write-Id": "w1", "KV-Attempt": "2" },
    ]);
  });

  test.each(["lww", "strong"])("finds itself when it was written after all (%s)", async (mode) => {
    const holds = mode === "lww" ? [SEEN, own] : [own];
    const { write } = started(mode, holds, ["in-doubt", "unmet"]);
    await expect(write.send()).rejects.toThrow(error);
    await write.send();
  });

  test("that was in doubt and is not there may have been there before", async () => {
    const { write } = started("lww", [SEEN, found('"3"')], ["in-doubt"]);
    await expect(write.send()).rejects.toThrow(error);
    await expect(write.send()).rejects.toThrow("may have been applied before that");
  });

  test("that was never sent is in no doubt", async () => {
    const { write } = started("siblings", [], ["failed"]);
    await expect(write.send()).rejects.toThrow(error);
    expect(write.isOutcomeUnknown).toBe(false);
  });
});
