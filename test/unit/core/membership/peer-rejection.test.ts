// The peer handshake. Once a cluster has finalised an upgrade, it has an identity and a minimum
// release, and rejects peers that do not match. Release 0.1.0 announces no release (undefined).

import { describe, expect, test } from "vitest";
import type { NodeInfo } from "../../../../src/core/releases/features.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { partsOfRefusal, refusalOfPeer } from "../../../../src/core/membership/peer-rejection.ts";

const SELF = parseNodeId("n1");
const PEER = parseNodeId("n2");
const OWN_IDENTITY = "aaaaaaaaaaaaaaaa";
const FOREIGN_IDENTITY = "bbbbbbbbbbbbbbbb";

// Why n1 rejects n2, if it does. `release` and `identity` are n2's; `final` is the release that n1 has
// finalised.
function rejectionReason(
  release: string | undefined,
  { final, identity }: { final?: string; identity?: string },
) {
  const finalisation = final === undefined ? undefined : { release: final, identity: OWN_IDENTITY };
  const nodeInfo: NodeInfo | undefined =
    release === undefined ? undefined : { release, features: [], since: 0, identity };
  return refusalOfPeer({ id: SELF, finalisation }, { peer: PEER, nodeInfo });
}

test.each([
  ["before an upgrade is finalised, a peer on release 0.7.0 is accepted", "0.7.0", {}],
  [
    "before an upgrade is finalised, a peer with any cluster identity is accepted",
    "0.7.0",
    { identity: FOREIGN_IDENTITY },
  ],
  [
    "after an upgrade is finalised, a peer of the same cluster is accepted",
    "0.7.0",
    { final: "0.7.0", identity: OWN_IDENTITY },
  ],
  [
    "after an upgrade is finalised, a peer with no cluster identity yet is accepted",
    "0.7.0",
    { final: "0.7.0" },
  ],
  [
    "after an upgrade is finalised, a peer on a later release is accepted",
    "0.10.0",
    { final: "0.7.0", identity: OWN_IDENTITY },
  ],
  [
    "after an upgrade is finalised, a peer on that release is accepted",
    "0.8.0",
    { final: "0.8.0", identity: OWN_IDENTITY },
  ],
])("%s", (_name, release, cluster) => {
  expect(rejectionReason(release, cluster)).toBeUndefined();
});

test("after an upgrade is finalised, a peer on an earlier release is rejected with advice to upgrade", () => {
  expect(rejectionReason(undefined, { final: "0.7.0" })).toBe(
    "'n2' runs release 0.1.0, and this cluster's upgrade to 0.7.0 is final: start 'n2' with 0.7.0 or a later release",
  );
  expect(rejectionReason("0.7.7", { final: "0.8.0", identity: OWN_IDENTITY })).toMatch(
    /^'n2' runs release 0\.7\.7/,
  );
});

test.each([
  [undefined, {}],
  ["0.6.9", {}],
  ["0.6.0", { final: "0.6.0" }],
  ["0.5.0", { final: "0.5.0" }],
  ["0.2.0", { final: "0.3.0" }],
])(
  "a peer older than 0.7.0 is rejected with upgrade instructions (release %s, cluster %o)",
  (release, cluster) => {
    expect(partsOfRefusal(rejectionReason(release, cluster) ?? "")).toEqual({
      what: `'n2' runs release ${release ?? "0.1.0"}, and 'n1' needs peers on 0.7.0 or later`,
      advice:
        "upgrade the cluster one release at a time, or stop all nodes and start them on the new release",
    });
  },
);

describe("two nodes, of which only one has finalised an upgrade,", () => {
  const [oldDirectory, currentDirectory, unknownDirectory] = ["1", "2", "3"].map((digit) =>
    digit.repeat(16),
  );
  // Only one node has a cluster identity, so they compare data directory ids instead: each has its own,
  // and those that it remembers for the other. Only a mismatch in both directions is rejected.
  const acquainted = {
    directoryId: currentDirectory,
    remembered: [oldDirectory, currentDirectory],
  } as const;
  const refusalBetween = (host: object, peer: object) =>
    refusalOfPeer(
      { id: SELF, finalisation: undefined, ...host },
      {
        peer: PEER,
        nodeInfo: { release: "0.7.0", features: [], since: 0, identity: OWN_IDENTITY, ...peer },
      },
    );

  test.each([
    ["each remembers the other's data directory", acquainted, acquainted],
    [
      "one of them has a new disk",
      { directoryId: unknownDirectory },
      { ...acquainted, remembered: [oldDirectory] },
    ],
    [
      "one of them has a salvaged disk",
      { ...acquainted, directoryId: unknownDirectory },
      acquainted,
    ],
    [
      "the peer restarted with an older disk",
      acquainted,
      { ...acquainted, directoryId: oldDirectory },
    ],
    ["neither remembers a data directory", {}, {}],
  ])("accept each other when %s", (_name, host, peer) => {
    expect(refusalBetween(host, peer)).toBeUndefined();
    expect(
      refusalBetween({ ...peer, finalisation: { release: "0.7.0", identity: OWN_IDENTITY } }, host),
    ).toBe(undefined);
  });

  test("belong to different clusters if neither recognises the other's data directory", () => {
    const reason = refusalBetween(acquainted, {
      directoryId: unknownDirectory,
      remembered: [oldDirectory],
    });
    expect(reason).toContain(`its identity is ${OWN_IDENTITY}, that of 'n1' is still to come`);
  });
});

test.each([
  ["another cluster", { identity: FOREIGN_IDENTITY }, "correct --peers, and give each"],
  ["an earlier release", {}, "start 'n2' with 0.8.0"],
])(
  "the message that rejects a peer from %s splits into a problem and advice",
  (_name, nodeInfo, advice) => {
    const reason = rejectionReason("0.7.0", { final: "0.8.0", ...nodeInfo }) ?? "";
    const parts = partsOfRefusal(reason);
    expect(`${parts?.what}: ${parts?.advice}`).toBe(reason);
    expect(parts?.advice.startsWith(advice)).toBe(true);
    expect(partsOfRefusal(`refused: ${reason}`)).toEqual(parts);
    expect(partsOfRefusal("refused: 'n2' is not a member")).toBeUndefined();
  },
);

test("after an upgrade is finalised, a peer from another cluster is rejected", () => {
  const reason = rejectionReason("0.8.0", { final: "0.7.0", identity: FOREIGN_IDENTITY });
  expect(reason).toContain("'n2' belongs to another cluster of the same name");
  for (const part of [OWN_IDENTITY, FOREIGN_IDENTITY, "--peers", "--cluster-id", "--secret"]) {
    expect(reason).toContain(part);
  }
});
