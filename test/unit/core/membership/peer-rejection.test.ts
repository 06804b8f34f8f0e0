// The peer handshake. Once a cluster has finalised an upgrade, it has an identity and a minimum
// release, and rejects peers that do not match. Release 0.1.0 announces no release (undefined).

import { describe, expect, test } from "vitest";
import type { NodeInfo } from "../../../../src/core/releases/node-info.ts";
import { BASELINE, FORMAT_RELEASE } from "../../../../src/core/releases/release.ts";
import { parseBucketName, parseNodeId } from "../../../../src/core/ids.ts";
import type { Mirror } from "../../../../src/core/mirror/mirror.ts";
import { partsOfRefusal, refusalOfPeer } from "../../../../src/core/membership/peer-rejection.ts";

const SELF = parseNodeId("n1");
const PEER = parseNodeId("n2");
const OWN_IDENTITY = "aaaaaaaaaaaaaaaa";
const FOREIGN_IDENTITY = "bbbbbbbbbbbbbbbb";

const NOW_MS = Date.UTC(2027, 0, 8, 12);
const MINUTE_MS = 60_000;
const PAIRED = { phase: "active", peerId: "west", upgradedPeerId: "west" } as const;

interface Circumstances {
  /** The release at which n1's configuration is finalised, and when. */
  readonly final?: string;
  readonly idsSwitchedAtMs?: number;
  /** When an earlier release last used n1's directory; without it, n1 has no configuration of its own. */
  readonly ownSince?: number;
  readonly peerSince?: number;
  readonly identity?: string;
  readonly mirror?: Partial<Mirror>;
}

/** Why n1 rejects n2, which runs this release, if it does. */
function rejectionReason(
  release: string | undefined,
  { final, idsSwitchedAtMs, ownSince, peerSince = 0, identity, mirror }: Circumstances,
): string | undefined {
  const finalisation =
    final === undefined
      ? undefined
      : { release: final, identity: OWN_IDENTITY, ...(idsSwitchedAtMs && { idsSwitchedAtMs }) };
  const nodeInfo: NodeInfo | undefined =
    release === undefined ? undefined : { release, since: peerSince, identity };
  const mirrors = mirror && new Map([[parseBucketName("carts"), mirror as Mirror]]);
  const local = { id: SELF, finalisation, mirrors, since: ownSince, wallMs: NOW_MS };
  return refusalOfPeer(local, { peer: PEER, nodeInfo });
}

test.each<[string, string, Circumstances]>([
  ["a new cluster, on the baseline", BASELINE, { ownSince: 0 }],
  [
    "any cluster, if this node has no configuration",
    BASELINE,
    { identity: FOREIGN_IDENTITY, peerSince: 1 },
  ],
  ["an old cluster, on this release", FORMAT_RELEASE, { final: "0.8.0", ownSince: 1 }],
  ["the same cluster", BASELINE, { final: BASELINE, identity: OWN_IDENTITY, ownSince: 1 }],
  ["no cluster yet", BASELINE, { final: BASELINE, ownSince: 1 }],
  ["a later release", "9.0.0", { final: BASELINE, identity: OWN_IDENTITY }],
  [
    "an upgrade that is final for 20 minutes",
    BASELINE,
    { final: BASELINE, idsSwitchedAtMs: NOW_MS - 20 * MINUTE_MS },
  ],
  [
    "a recent upgrade, on this release",
    FORMAT_RELEASE,
    { final: BASELINE, idsSwitchedAtMs: NOW_MS },
  ],
  ["a cluster whose other site is finalised", BASELINE, { final: BASELINE, mirror: PAIRED }],
  [
    "a cluster that waits for another site",
    BASELINE,
    { final: BASELINE, mirror: { phase: "waiting" } },
  ],
  ...(["diverged", "joining"] as const).map((phase): [string, string, Circumstances] => [
    `a cluster that is ${phase} for a reseed from a mirror that was added again`,
    BASELINE,
    {
      final: BASELINE,
      ownSince: NOW_MS - MINUTE_MS,
      mirror: { ...PAIRED, phase, peerId: "new", idsSwitchedAtMs: NOW_MS },
    },
  ]),
])("a peer of %s is accepted", (_name, release, cluster) => {
  expect(rejectionReason(release, cluster)).toBeUndefined();
});

test("after an upgrade is finalised, a peer on an earlier release is rejected with advice to upgrade", () => {
  expect(rejectionReason(undefined, { final: "0.12.0" })).toBe(
    "'n2' runs release 0.1.0, and this cluster's upgrade to 0.12.0 is final: start 'n2' with 0.12.0 or a later release",
  );
  expect(rejectionReason("0.11.7", { final: "0.12.0", identity: OWN_IDENTITY })).toMatch(
    /^'n2' runs release 0\.11\.7/,
  );
});

test.each([
  [undefined, {}],
  ["0.11.9", {}],
  ["0.11.0", { final: "0.11.0" }],
  ["0.2.0", { final: "0.3.0" }],
])(
  "a peer before the baseline is rejected with the step to take (release %s, cluster %o)",
  (release, cluster) => {
    expect(partsOfRefusal(rejectionReason(release, cluster) ?? "")).toEqual({
      what: `'n2' runs release ${release ?? "0.1.0"}, and 'n1' needs peers on ${BASELINE} or later`,
      advice: `stop all nodes and start them on ${FORMAT_RELEASE}`,
    });
  },
);

test.each<Circumstances>([
  { final: "0.11.0", ownSince: 0 },
  { ownSince: 1 },
  { ownSince: 0, peerSince: 1 },
])(
  "a peer on 0.12.0 is rejected while the upgrade to that release is not final (%o)",
  (cluster) => {
    expect(partsOfRefusal(rejectionReason("0.12.0", cluster) ?? "")).toEqual({
      what: "'n2' runs release 0.12.0, and the upgrade to 0.12.0 is not final",
      advice: expect.stringContaining(
        "start 'n1' on 0.12.0 again, run `kv upgrade finalise --yes`",
      ),
    });
  },
);

test.each<[Circumstances, string]>([
  [{ idsSwitchedAtMs: NOW_MS - 19 * MINUTE_MS }, "wait 1 min, and 'n1' connects to it"],
  [{ mirror: { ...PAIRED, idsSwitchedAtMs: NOW_MS - 18 * MINUTE_MS } }, "wait 2 min"],
  [{ mirror: { ...PAIRED, upgradedPeerId: undefined } }, "finalise that site or remove the mirror"],
])("a peer on 0.12.0 is rejected while it may derive other write ids (%j)", (cluster, advice) => {
  const reason = rejectionReason("0.12.0", { final: "0.12.0", ownSince: NOW_MS, ...cluster });
  expect(partsOfRefusal(reason ?? "")?.advice).toContain(advice);
});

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
      { id: SELF, finalisation: undefined, wallMs: NOW_MS, ...host },
      {
        peer: PEER,
        nodeInfo: { release: BASELINE, since: 0, identity: OWN_IDENTITY, ...peer },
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
      refusalBetween(
        { ...peer, finalisation: { release: BASELINE, identity: OWN_IDENTITY } },
        host,
      ),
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
  ["an earlier release", {}, "start 'n2' with 0.12.0"],
])(
  "the message that rejects a peer from %s splits into a problem and advice",
  (_name, nodeInfo, advice) => {
    const reason = rejectionReason("0.11.0", { final: "0.12.0", ...nodeInfo }) ?? "";
    const parts = partsOfRefusal(reason);
    expect(`${parts?.what}: ${parts?.advice}`).toBe(reason);
    expect(parts?.advice.startsWith(advice)).toBe(true);
    expect(partsOfRefusal(`refused: ${reason}`)).toEqual(parts);
    expect(partsOfRefusal("refused: 'n2' is not a member")).toBeUndefined();
  },
);

test("after an upgrade is finalised, a peer from another cluster is rejected", () => {
  const reason = rejectionReason("0.13.0", { final: "0.12.0", identity: FOREIGN_IDENTITY });
  expect(reason).toContain("'n2' belongs to another cluster of the same name");
  for (const part of [OWN_IDENTITY, FOREIGN_IDENTITY, "--peers", "--cluster-id", "--secret"]) {
    expect(reason).toContain(part);
  }
});
