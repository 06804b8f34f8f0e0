// A peer's liveness is an ordered scale: away (no connection), connected, answered (it responded to a
// heartbeat), met (heartbeats in both directions), late (responding slowly), prompt (healthy).

import { expect, test } from "vitest";
import {
  isAtLeast,
  livenessOf,
  type Liveness,
  type LivenessSignals,
} from "../../../../src/core/membership/liveness.ts";

const HEALTHY: LivenessSignals = {
  isConnected: true,
  hasResponded: true,
  hasSentHeartbeat: true,
  status: "prompt",
};

test.each<[string, Partial<LivenessSignals>, Liveness]>([
  ["that is disconnected", { isConnected: false }, "away"],
  ["that has sent a heartbeat but no response", { hasResponded: false }, "connected"],
  ["that has responded but sent no heartbeat", { hasSentHeartbeat: false }, "answered"],
  ["that is silent", { status: "silent" }, "met"],
  ["that responds late", { status: "late" }, "late"],
  ["that is healthy", {}, "prompt"],
])("livenessOf classifies a member %s", (_, signals, liveness) => {
  expect(livenessOf({ ...HEALTHY, ...signals })).toBe(liveness);
});

test("isAtLeast orders the liveness levels from disconnected ('away') to healthy ('prompt')", () => {
  const levels: Liveness[] = ["away", "connected", "answered", "met", "late", "prompt"];
  for (const [i, liveness] of levels.entries()) {
    expect(levels.filter((level) => isAtLeast(liveness, level))).toEqual(levels.slice(0, i + 1));
  }
});
