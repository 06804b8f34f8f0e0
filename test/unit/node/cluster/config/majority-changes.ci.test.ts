// Members decide a configuration change by Paxos. It is acknowledged once every member has either stored it or
// lost its configuration lease, which lets a member serve requests with the configuration that it has.
import { expect, test } from "vitest";
import { parseBucketName, parseNodeId, type NodeId } from "../../../../../src/core/ids.ts";
import type { ConfigVote, VoteRequest } from "../../../../../src/core/messages/config-vote.ts";
import { MajorityChanges } from "../../../../../src/node/cluster/config/majority-changes.ts";
import { LEASE_EXPIRY_MS } from "../../../../../src/node/cluster/membership/config-lease.ts";
import { StorageError } from "../../../../../src/ports/storage.ts";
import { clusterConfigOf } from "../../../../../src/simulation/founders.ts";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

const [N1, N2, N3] = ["n1", "n2", "n3"].map(parseNodeId) as [NodeId, NodeId, NodeId];
const directoryIdOf = (id: NodeId): string => id.slice(1).repeat(16);
const voters = new Map([N1, N2, N3].map((id) => [id, directoryIdOf(id)]));
const current = { ...clusterConfigOf([N1, N2, N3]), voters };

/** The vote of a member that grants every request and has just renewed its peers' leases. */
function voteOf(id: NodeId, { ask }: VoteRequest): ConfigVote {
  // A "take" request makes the member store the new configuration.
  const version = current.version + (ask === "take" ? 1 : 0);
  // The time since this voter last renewed each member's lease.
  const quietMs = { [N1]: 0, [N2]: 0, [N3]: 0 };
  return { directory: directoryIdOf(id), claims: false, version, granted: true, quietMs };
}

test("a coordinator that cannot store a configuration change acknowledges it only after its own lease expires", async () => {
  const time = new VirtualTime({ drain });
  const diskFull = new StorageError("no-space", "the disk is full");
  const changes = new MajorityChanges({
    self: N1,
    ballots: { respond: () => Promise.reject(diskFull) },
    client: { vote: async (id, request) => ({ kind: "ok", value: voteOf(id, request) }) },
    clock: time.clock(),
    configManager: { current, adopt: () => Promise.reject(diskFull) },
    // Every member has the configuration that this member still uses.
    membership: {
      responseOf: () => undefined,
      view: () => ({ state: { kind: "connected" }, release: undefined, clockOffset: undefined }),
      propagation: { checkInEffect: () => true, recordInEffect: () => undefined },
    },
    rng: new SeededRng(1),
    store: { directory: { state: { startEpoch: 1 } } } as unknown as ConstructorParameters<
      typeof MajorityChanges
    >[0]["store"],
  });
  const put = { kind: "put", name: parseBucketName("b"), properties: {}, expect: "any" } as const;
  const changed = await time.settled(changes.change(put, 20_000));
  expect(changed.version).toBe(current.version + 1);
  // Until then, this member may still coordinate with the previous configuration.
  // `LEASE_EXPIRY_MS` is the 8 s lease plus a margin for clock drift.
  expect(time.now()).toBeGreaterThanOrEqual(LEASE_EXPIRY_MS);
});

test("a configuration change succeeds when each vote takes a 200 ms round trip", async () => {
  const cluster = await VirtualCluster.open();
  await cluster.time.advance(1_000);
  // A delivery policy returns a message's delay as [ms], or [] to drop it.
  cluster.deliveryPolicy = () => [100];
  const put = { kind: "put", name: parseBucketName("b"), properties: {}, expect: "any" } as const;
  const { buckets } = await cluster.run(cluster.node(1).change(put));
  expect(buckets.has(put.name)).toBe(true);
});
