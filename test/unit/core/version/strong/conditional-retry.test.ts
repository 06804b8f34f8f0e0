// A retried conditional write may fail its condition because its own first attempt succeeded.
// `rulesOutEarlierAttempt` is true if the record's list of recent writes proves that this did not happen.

import { describe, expect, test } from "vitest";
import { timestampOfMs, type HlcTimestamp } from "../../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../../src/core/ids.ts";
import { rulesOutEarlierAttempt } from "../../../../../src/core/version/strong/condition.ts";
import { etagOf, timestampOfEtag } from "../../../../../src/core/version/etag.ts";
import {
  mergeRecent,
  RECENT_MAX,
  recentOf,
  type RecentWrites,
} from "../../../../../src/core/version/recent-writes.ts";
import { writeIdentity } from "../../../../../src/core/version/write-identity.ts";

const content = { value: Uint8Array.of(1), contentType: undefined, contentEncoding: undefined };
const START = timestampOfMs(1_800_000_000_000);

function write(nth: number) {
  const timestamp = (START + nth) as HlcTimestamp;
  const writeId = parseWriteId(`w-${nth}`);
  const identity = writeIdentity({ writeId, content, ttlSeconds: undefined });
  const version = {
    timestamp,
    writeId,
    actor: parseActorId("a".repeat(24)),
    content,
    expiresAt: undefined,
  };
  return { version, etag: etagOf(version), recent: recentOf(timestamp, identity) };
}

/** A key's recent writes after `count` writes. */
function recentAfter(count: number): RecentWrites {
  return Array.from({ length: count }, (_, nth) => write(nth).recent).reduce((all, one) =>
    mergeRecent(one, all),
  );
}

describe("if a retried write fails its condition, its first attempt", () => {
  test("is known to have failed only while the record lists every write since the If-Match version", () => {
    const condition = { ifMatch: [write(0).etag] };
    expect(rulesOutEarlierAttempt(condition, recentAfter(2))).toBe(true);
    expect(rulesOutEarlierAttempt(condition, recentAfter(RECENT_MAX))).toBe(true);
    // One more write evicts write 0 from the list.
    expect(rulesOutEarlierAttempt(condition, recentAfter(RECENT_MAX + 1))).toBe(false);
  });

  test("has an unknown outcome if the condition names no version or an unknown one", () => {
    // Lists the writes 0, 1 and 2.
    const recent = recentAfter(3);
    expect(rulesOutEarlierAttempt(undefined, recent)).toBe(false);
    expect(rulesOutEarlierAttempt({ ifNoneMatch: ["*"] }, recent)).toBe(false);
    expect(rulesOutEarlierAttempt({ ifMatch: ["*"] }, recent)).toBe(false);
    expect(rulesOutEarlierAttempt({ ifMatch: [write(1).etag, write(9).etag] }, recent)).toBe(false);
    expect(rulesOutEarlierAttempt({ ifMatch: [write(1).etag, write(2).etag] }, recent)).toBe(true);
  });
});

test("timestampOfEtag returns a version's timestamp, and undefined for a malformed ETag", () => {
  const { etag, version } = write(7);
  expect(timestampOfEtag(etag)).toBe(version.timestamp);
  for (const other of ['"a"', "a-b", '"-b"', `W/${etag}`, '"zzzzzzzzzzz-a"']) {
    expect(timestampOfEtag(other)).toBeUndefined();
  }
});
