// If-Match and If-None-Match. A condition that can never hold (`REPAIR`) asks the proposer to
// replicate the current value again.

import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../../src/core/ids.ts";
import { isMet, isRepair, REPAIR } from "../../../../../src/core/version/strong/condition.ts";
import { etagOf } from "../../../../../src/core/version/etag.ts";

const PRESENT = {
  timestamp: timestampOfMs(5),
  writeId: parseWriteId("w"),
  actor: parseActorId("0123456789abcdef01234567"),
  content: { value: utf8("v"), contentType: undefined, contentEncoding: undefined },
  expiresAt: undefined,
};
const ETAG = etagOf(PRESENT);

describe("the condition of a write", () => {
  // The second column says whether the condition is met if the key is present, and if it is absent.
  test.each([
    [undefined, { present: true, absent: true }],
    [{ ifMatch: [ETAG] }, { present: true, absent: false }],
    [{ ifMatch: ['"other"', ETAG] }, { present: true, absent: false }],
    [{ ifMatch: ['"other"'] }, { present: false, absent: false }],
    [{ ifMatch: ["*"] }, { present: true, absent: false }],
    [{ ifNoneMatch: ["*"] }, { present: false, absent: true }],
    [{ ifNoneMatch: [ETAG] }, { present: false, absent: true }],
    [{ ifNoneMatch: ['"other"'] }, { present: true, absent: true }],
    [
      { ifMatch: ["*"], ifNoneMatch: [ETAG] },
      { present: false, absent: false },
    ],
    [REPAIR, { present: false, absent: false }],
  ])("evaluates %j against a present and an absent key", (condition, { present, absent }) => {
    expect(isMet(condition, PRESENT)).toBe(present);
    expect(isMet(condition, undefined)).toBe(absent);
  });

  test("counts as a repair request if If-Match lists only ETags that no version can have", () => {
    // No version has a weak ETag, or one without a timestamp, such as "other".
    const impossible = [REPAIR, { ifMatch: [`W/${ETAG}`, '"other"'] }];
    expect(impossible.every((condition) => isRepair(condition))).toBe(true);
    const others = [undefined, { ifMatch: [] }, { ifMatch: ["*"] }, { ifMatch: ['"none"', ETAG] }];
    expect(others.some((condition) => isRepair(condition))).toBe(false);
  });
});
