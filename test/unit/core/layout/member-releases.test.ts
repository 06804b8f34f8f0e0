import { expect, test } from "vitest";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { finalisationBlocker } from "../../../../src/core/layout/member-releases.ts";
import { members } from "../support/arbitraries.ts";

const DOCUMENT = firstClusterConfig(members(4));

const programs = (...releases: readonly (string | undefined)[]) =>
  releases.map((release, i) => ({
    id: parseNodeId(`n${i + 1}`),
    release,
    since: 0,
    identity: undefined,
  }));

test("a cluster becomes final when every member is there and runs the release or a later one", () => {
  expect(
    finalisationBlocker("0.2.0", DOCUMENT, programs("0.2.0", "0.2.3", "0.3.0")),
  ).toBeUndefined();
  expect(finalisationBlocker("0.2.0", DOCUMENT, programs("0.2.0", "0.1.0", undefined))).toBe(
    "n2 runs 0.1.0, n3 is not connected",
  );
});

test("a cluster does not become final while members join or leave", () => {
  const moving = changedConfig(DOCUMENT, { kind: "remove-member", id: parseNodeId("n4") });
  expect(finalisationBlocker("0.2.0", moving, programs("0.2.0"))).toBe(
    "members are joining or leaving",
  );
});
