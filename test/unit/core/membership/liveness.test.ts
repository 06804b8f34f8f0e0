import { expect, test } from "vitest";
import { isAtLeast, livenessOf } from "../../../../src/core/membership/liveness.ts";
import type { Liveness, LivenessSignals } from "../../../../src/core/membership/liveness.ts";

const WELL: LivenessSignals = {
  isConnected: true,
  hasResponded: true,
  hasSentHeartbeat: true,
  status: "prompt",
};

test.each<[string, Partial<LivenessSignals>, Liveness]>([
  ["without a connection, whatever was heard before", { isConnected: false }, "away"],
  ["that has asked, but not answered on this connection", { hasResponded: false }, "connected"],
  ["that has answered, but asked nothing yet", { hasSentHeartbeat: false }, "answered"],
  ["that is silent", { status: "silent" }, "met"],
  ["that answers late", { status: "late" }, "late"],
  ["that does all this", {}, "prompt"],
])("a member %s", (_, signs, presence) => {
  expect(livenessOf({ ...WELL, ...signs })).toBe(presence);
});

test("each step includes those before it, and none behind it", () => {
  const steps: Liveness[] = ["away", "connected", "answered", "met", "late", "prompt"];
  for (const [i, presence] of steps.entries()) {
    expect(steps.filter((step) => isAtLeast(presence, step))).toEqual(steps.slice(0, i + 1));
  }
});
