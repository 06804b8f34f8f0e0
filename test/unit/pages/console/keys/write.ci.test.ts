// Editing a value in the console.
// An expiry of kind "keep" retains the value's expiry time, and "bucket" uses the bucket's default.
// An attempt ends as "written", "failed", "unmet" (its condition) or "in-doubt" (unknown outcome).
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { type ReadResult, isSame } from "../../../../../src/client/responses/reading.ts";
import { decodeText } from "../../../../../src/pages/console/keys/value/content/charset.ts";
import { textDraft } from "../../../../../src/pages/console/keys/write/draft.ts";
import {
  defaultExpiry,
  latestExpiry,
  lifetimeOf,
} from "../../../../../src/pages/console/keys/write/expiry/expiry.ts";
import { guardOf } from "../../../../../src/pages/console/keys/write/guard.ts";
import {
  WriteConflict,
  Write,
  type Attempt,
} from "../../../../../src/pages/console/keys/write/write.ts";
import { editable, edited } from "../../../../../src/pages/console/keys/write/line-ends.ts";
import { forAll } from "../../../core/support/for-all.ts";

const found = (etag: string, context?: string) => ({ kind: "value", etag, context }) as ReadResult;
const absent = (context?: string) => ({ kind: "absent", context }) as ReadResult;

describe("protection against lost updates", () => {
  test("uses If-Match or If-None-Match in a strong bucket", () => {
    expect(guardOf("strong", found('"1"'))).toEqual({ "If-Match": '"1"' });
    expect(guardOf("strong", absent())).toEqual({ "If-None-Match": "*" });
  });

  test("uses the causal context in a siblings bucket, even for an absent key", () => {
    expect(guardOf("siblings", found('"1"', "c"))).toEqual({ "KV-Context": "c" });
    expect(guardOf("siblings", absent("c"))).toEqual({ "KV-Context": "c" });
  });

  test("sends no header in an lww bucket, and compares ETags instead", () => {
    expect(guardOf("lww", found('"1"'))).toEqual({});
    expect(isSame(found('"1"'), found('"1"'))).toBe(true);
    expect(isSame(found('"1"'), found('"2"'))).toBe(false);
    expect(isSame(found('"1"'), absent())).toBe(false);
    expect(isSame(absent(), absent())).toBe(true);
  });
});

test("the editor converts the chosen expiry to a TTL in seconds", () => {
  expect(lifetimeOf({ kind: "bucket" })).toEqual({});
  expect(lifetimeOf({ kind: "after", count: 2, unit: "hours" })).toEqual({ ttlSeconds: 7_200 });
});

test("the editor keeps a value's expiry by default, unless it has passed", () => {
  const [early, late] = ["2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"];
  expect(defaultExpiry([{ expiresAt: late }], Date.parse(early))).toEqual({
    kind: "keep",
    at: late,
  });
  expect(defaultExpiry([{ expiresAt: early }], Date.parse(early))).toEqual({ kind: "bucket" });
  expect(defaultExpiry([{ expiresAt: undefined }], 0)).toEqual({ kind: "never" });
  expect(defaultExpiry([], 0)).toEqual({ kind: "bucket" });
});

test("merged siblings get their latest expiry, or none if one of them never expires", () => {
  const [early, late] = ["2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"];
  expect(latestExpiry([{ expiresAt: late }, { expiresAt: early }])).toBe(late);
  expect(latestExpiry([{ expiresAt: early }, { expiresAt: undefined }])).toBeUndefined();
});

describe("text entered in the editor", () => {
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
  ])("cannot be saved in the charset %s if it contains %s", (charset, text) => {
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

test("saving unedited text preserves its line endings", async () => {
  const text = fc.array(fc.constantFrom("a", "\n", "\r\n", "\r")).map((parts) => parts.join(""));
  await forAll([text], (original) => {
    const found = editable(original);
    // Text with mixed line endings is not editable.
    if (found === undefined) return;
    expect(found.text).not.toContain("\r");
    expect(edited(found.text, found)).toBe(original);
  });
  expect(editable("a\r\nb\r\n")?.text).toBe("a\nb\n");
  expect(editable("a\r\nb\n")).toBeUndefined();
});

describe("a write from the console", () => {
  const error = new Error("why");
  const ORIGINAL = found('"1"');

  /** A write whose reads return `readResults` in order, and whose attempts end as in `attempts`. */
  function setUpWrite(
    mode: string,
    readResults: readonly ReadResult[],
    attempts: readonly Attempt["kind"][],
  ) {
    const sent: unknown[] = [];
    const [readings, outcomes] = [readResults.values(), attempts.values()];
    const plan = { bucket: "b", key: "k", mode, seen: ORIGINAL, content: undefined };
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
  const ownVersion = { ...found('"2"'), writeId: "w1" } as ReadResult;

  test("is not sent if the key changed since it was read (lww)", async () => {
    const { write, sent } = setUpWrite("lww", [found('"2"')], []);
    await expect(write.send()).rejects.toThrow("so nothing was written");
    expect(sent).toEqual([]);
  });

  test("throws WriteConflict if its condition is unmet (strong)", async () => {
    const { write, sent } = setUpWrite("strong", [found('"2"')], ["unmet"]);
    await expect(write.send()).rejects.toThrow(WriteConflict);
    expect(sent).toEqual([{ "If-Match": '"1"', "KV-Write-Id": "w1" }]);
  });

  test("is retried with the same write id after an unknown outcome", async () => {
    const { write, sent } = setUpWrite("strong", [], ["in-doubt", "written"]);
    await expect(write.send()).rejects.toMatchObject({ cause: error, isOutcomeUnknown: true });
    expect(write.isOutcomeUnknown).toBe(true);
    await write.send();
    expect(sent).toEqual([
      { "If-Match": '"1"', "KV-Write-Id": "w1" },
      { "If-Match": '"1"', "KV-Write-Id": "w1", "KV-Attempt": "2" },
    ]);
  });

  test.each(["lww", "strong"])(
    "succeeds on retry if its first attempt, of unknown outcome, turns out to be stored (%s)",
    async (mode) => {
      // An lww write reads the key before each attempt; a strong one only after an unmet condition.
      const readResults = mode === "lww" ? [ORIGINAL, ownVersion] : [ownVersion];
      const { write } = setUpWrite(mode, readResults, ["in-doubt", "unmet"]);
      await expect(write.send()).rejects.toMatchObject({ cause: error, isOutcomeUnknown: true });
      await write.send();
    },
  );

  test("warns that it may have been applied if a retry finds another writer's version", async () => {
    const { write } = setUpWrite("lww", [ORIGINAL, found('"3"')], ["in-doubt"]);
    await expect(write.send()).rejects.toMatchObject({ cause: error, isOutcomeUnknown: true });
    await expect(write.send()).rejects.toThrow("may have been applied before that");
  });

  test("does not report an unknown outcome after a definite failure", async () => {
    const { write } = setUpWrite("siblings", [], ["failed"]);
    await expect(write.send()).rejects.toMatchObject({ cause: error, isOutcomeUnknown: false });
  });
});
