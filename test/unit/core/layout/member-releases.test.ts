// Finalisation ends a rolling upgrade. `finalisationBlocker` returns the reason why it cannot happen
// yet.

import { expect, test } from "vitest";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { finalisationBlocker } from "../../../../src/core/layout/member-releases.ts";
import { members } from "../support/arbitraries.ts";

const CONFIG = firstClusterConfig(members(4));

const membersRunning = (...releases: readonly (string | undefined)[]) =>
  releases.map((release, i) => ({
    id: parseNodeId(`n${i + 1}`),
    release,
    since: 0,
    identity: undefined,
  }));

test("an upgrade can be finalised only if every member is connected and runs at least that release", () => {
  expect(
    finalisationBlocker("0.2.0", CONFIG, membersRunning("0.2.0", "0.2.3", "0.3.0")),
  ).toBeUndefined();
  expect(finalisationBlocker("0.2.0", CONFIG, membersRunning("0.2.0", "0.1.0", undefined))).toBe(
    "n2 runs 0.1.0, n3 is not connected",
  );
});

test("an upgrade cannot be finalised while members join or leave", () => {
  const moving = changedConfig(CONFIG, { kind: "remove-member", id: parseNodeId("n4") });
  expect(finalisationBlocker("0.2.0", moving, membersRunning("0.2.0"))).toBe(
    "members are joining or leaving",
  );
});
