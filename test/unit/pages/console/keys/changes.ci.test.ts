import { describe, expect, test } from "vitest";
import { changeOf } from "../../../../../src/pages/console/keys/changes/change.ts";
import {
  CHANGES_MAX,
  Subscriber,
  type ChangesResponse,
} from "../../../../../src/pages/console/keys/changes/subscriber.ts";

const SIGNAL = new AbortController().signal;
const written = (key: string, second: number, value = "v") => ({
  key,
  value,
  etag: `"${second}"`,
  lastModified: new Date(second * 1_000).toISOString(),
});

/** Polls once per response. Returns the subscriber, its request parameters and its keys. */
async function pollThrough(...responses: readonly ChangesResponse[]) {
  const params: unknown[] = [];
  const remaining = [...responses];
  const subscriber = new Subscriber(async (since, values) => {
    params.push([since, values]);
    const response = remaining.shift();
    if (response === undefined) throw new Error("nothing more was expected");
    return response;
  });
  for (const _ of responses) await subscriber.poll(SIGNAL);
  return { params, subscriber, keys: subscriber.changes.value.map(({ key }) => key) };
}

describe("the console's change feed subscriber", () => {
  test("lists changes newest first without duplicates, and resumes from the last cursor", async () => {
    // `current` means that the subscriber has caught up with the feed.
    const first = { changes: [written("b", 2), written("a", 1)], cursor: "c1", current: true };
    const second = { changes: [written("b", 2), written("c", 3)], cursor: "c2", current: true };
    const { params, keys } = await pollThrough(first, second);
    expect(keys).toEqual(["c", "b", "a"]);
    // For each request: its cursor, and whether it asks for values.
    expect(params).toEqual([
      ["now", true],
      ["c1", true],
    ]);
  });

  test("does not request values while it is catching up", async () => {
    const behind = { changes: [written("a", 1)], cursor: "c1", current: false };
    const { params } = await pollThrough(behind, { ...behind, changes: [], current: true });
    expect(params).toEqual([
      ["now", true],
      ["c1", false],
    ]);
  });

  test("reports that the feed is partial until it is complete, and requests values meanwhile", async () => {
    const partial = { changes: [], cursor: "c1", current: false, partial: true } as const;
    const during = await pollThrough(partial, partial);
    expect([during.subscriber.isPartial.value, during.params[1]]).toEqual([true, ["c1", true]]);
    const after = await pollThrough(partial, { changes: [], cursor: "c2", current: true });
    expect(after.subscriber.isPartial.value).toBe(false);
  });

  test("reports a gap after it skips ahead to the current end of the feed", async () => {
    const { subscriber } = await pollThrough({ changes: [], cursor: "c1", current: true });
    expect(subscriber.hasGap.value).toBe(false);
    subscriber.skip();
    expect(subscriber.hasGap.value).toBe(true);
  });

  test("keeps only the newest 300 changes", async () => {
    const changes = Array.from({ length: CHANGES_MAX + 5 }, (_, i) => written(`k${i}`, i));
    const { keys } = await pollThrough({ changes, cursor: "c", current: true });
    expect([keys.length, keys[0]]).toEqual([CHANGES_MAX, `k${CHANGES_MAX + 4}`]);
  });
});

test("a change feed row shows whether the key was written or deleted, with a preview of its value", () => {
  expect(changeOf(written("a", 1, "two\nlines"))).toMatchObject({
    what: "written",
    preview: "two lines",
  });
  const deleted = { key: "a", etag: '"1"', deleted: true };
  expect(changeOf(deleted)).toMatchObject({ what: "deleted", preview: "" });
  // The key and the value are both the byte 0xff, in base64url and base64.
  expect(changeOf({ key64: "_w", value64: "/w==" } as never)).toMatchObject({
    key: "\xff",
    preview: "binary, 1 B",
  });
});
