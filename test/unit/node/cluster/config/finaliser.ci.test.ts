// Finalisation ends an upgrade, like etcd's cluster version update: it enables the new formats and
// rules out a rollback. The configuration's `finalisation` records the release and the cluster identity.
// The first one also moves each data directory from format 1 to 2. `FORMAT_RELEASE` is the release that this
// build finalises to, and `finaliseAfterMs: 0` disables automatic finalisation.

import { describe, expect, test } from "vitest";
import { latin1Text } from "../../../../../src/core/encoding/bytes.ts";
import { finaliseChange } from "../../../../../src/core/layout/finalisation.ts";
import { BASELINE, FORMAT_RELEASE } from "../../../../../src/core/releases/release.ts";
import { salvageDatabase } from "../../../../../src/node/cluster/resync/salvage.ts";
import { SimulatedDisk } from "../../../../../src/simulation/adapters/simulated-disk.ts";
import { encodeMeta, decodeMeta } from "../../../../../src/node/replica/store/meta.ts";
import {
  failureOf,
  valueOf,
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";

/** The delay before automatic finalisation, in the tests that enable it. */
const FINALISE_AFTER_MS = 60_000;
const FINALISE = finaliseChange(new Uint8Array(8));

const finalisations = ({ nodes }: VirtualCluster) =>
  nodes.map(({ clusterConfig }) => clusterConfig.finalisation);
const finalReleases = (cluster: VirtualCluster) => finalisations(cluster).map((it) => it?.release);
const NOT_FINAL = [BASELINE, BASELINE, BASELINE];

function readIdentityEntry({ disk }: VirtualNode) {
  const found = disk.entries().find(([key]) => latin1Text(key) === "midentity");
  if (found === undefined) throw new Error("the directory has no identity");
  const [key, value] = found;
  return { key, fields: decodeMeta(key, value) as Readonly<Record<string, unknown>> };
}

/** Kills a node that simulates the previous release, and marks its data directory as last used by that release. */
function killOldRelease(node: VirtualNode): void {
  node.kill();
  const { key, fields } = readIdentityEntry(node);
  node.disk.overwrite(key, encodeMeta(key, { ...fields, release: BASELINE }));
  node.handshakeOverrides = {};
}

/** Starts three nodes, of which n3 runs the previous release. */
async function startMixed(cluster: VirtualCluster): Promise<void> {
  cluster.node(3).handshakeOverrides = { release: BASELINE };
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await cluster.untilConnected();
  await cluster.untilInSync();
  await cluster.untilFinalised();
}

async function upgradeN3(cluster: VirtualCluster): Promise<void> {
  killOldRelease(cluster.node(3));
  await cluster.run(cluster.node(3).start());
  await cluster.untilConnected();
}

async function openMixedCluster(opts: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  const cluster = VirtualCluster.stopped(opts);
  await startMixed(cluster);
  return cluster;
}

/** All three nodes run the current release; n3 has just been upgraded. */
async function openUpgradedCluster(opts: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  const cluster = await openMixedCluster(opts);
  await upgradeN3(cluster);
  return cluster;
}

describe("a new cluster", () => {
  test.each([1, 3])(
    "of size %i agrees on a cluster identity within a second of starting",
    async (nodes) => {
      const cluster = VirtualCluster.stopped({ nodes });
      await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
      await cluster.time.advance(1_000);
      const [first, ...others] = finalisations(cluster);
      expect(first).toEqual({
        release: FORMAT_RELEASE,
        identity: expect.stringMatching(/^[0-9a-f]{16}$/),
      });
      for (const other of others) expect(other).toEqual(first);
      for (const node of cluster.nodes) expect(readIdentityEntry(node).fields["format"]).toBe(2);
    },
  );

  test("does not enable the current release's formats (finalise) until every member has started", async () => {
    const cluster = VirtualCluster.stopped();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(Promise.all([n1.start(), n2.start()]));
    await cluster.time.advance(10_000);
    expect([n1.clusterConfig.finalisation, n2.clusterConfig.finalisation]).toEqual([
      undefined,
      undefined,
    ]);
    await cluster.run(n3.start());
    await cluster.untilFinalised();
  });
});

describe("while a member runs the previous release", () => {
  test("the upgrade cannot be finalised, automatically or manually", async () => {
    const cluster = await openMixedCluster({ options: { finaliseAfterMs: 1_000 } });
    await cluster.time.advance(10_000);
    expect(finalReleases(cluster)).toEqual(NOT_FINAL);
    for (const node of [cluster.node(1), cluster.node(2)]) {
      const refused = await failureOf(cluster.run(node.change(FINALISE)));
      expect(refused).toMatchObject({ code: "upgrade-incomplete", message: `n3 runs ${BASELINE}` });
    }
  });
});

describe("an upgrade", () => {
  test("is finalised automatically once all members have run the new release for finaliseAfterMs", async () => {
    const cluster = await openMixedCluster({ options: { finaliseAfterMs: FINALISE_AFTER_MS } });
    // n2 is upgraded long before n3, and the delay counts from the later of the two.
    killOldRelease(cluster.node(2));
    await cluster.run(cluster.node(2).start());
    await cluster.time.advance(FINALISE_AFTER_MS / 2);
    await upgradeN3(cluster);
    await cluster.time.advance(FINALISE_AFTER_MS - 10_000);
    expect(finalReleases(cluster)).toEqual(NOT_FINAL);
    const lines = cluster.node(1).telemetry.lines.map(({ message }) => message);
    expect(
      lines.filter((line) => line === "the upgrade will be finalised automatically"),
    ).toHaveLength(1);
    const identity = cluster.node(1).clusterConfig.finalisation?.identity;
    await cluster.time.advance(11_000);
    for (const finalisation of finalisations(cluster))
      expect(finalisation).toEqual({
        release: FORMAT_RELEASE,
        identity,
      });
  });

  test("restarts its finalisation timer when a member is rolled back and upgraded again", async () => {
    const cluster = await openUpgradedCluster({ options: { finaliseAfterMs: FINALISE_AFTER_MS } });
    const n3 = cluster.node(3);
    await cluster.time.advance(FINALISE_AFTER_MS / 2);
    n3.kill();
    n3.handshakeOverrides = { release: BASELINE };
    await cluster.run(n3.start());
    await cluster.time.advance(FINALISE_AFTER_MS);
    killOldRelease(n3);
    await cluster.run(n3.start());
    await cluster.time.advance(FINALISE_AFTER_MS - 10_000);
    expect(n3.clusterConfig.finalisation?.release).toBe(BASELINE);
    await cluster.time.advance(20_000);
    expect(n3.clusterConfig.finalisation?.release).toBe(FORMAT_RELEASE);
  });

  test.each([1, 2, 3])(
    "with finaliseAfterMs=0 is finalised only by command, which is idempotent and works on any member (n%i)",
    async (number) => {
      const cluster = await openUpgradedCluster({ options: { finaliseAfterMs: 0 } });
      await cluster.time.advance(FINALISE_AFTER_MS);
      expect(finalReleases(cluster)).toEqual(NOT_FINAL);
      const { finalisation } = await cluster.run(cluster.node(number).change(FINALISE));
      expect(finalisation).toMatchObject({ release: FORMAT_RELEASE });
      await cluster.time.advance(1_000);
      const { version } = cluster.node(1).clusterConfig;
      for (const node of cluster.nodes) {
        const again = await cluster.run(node.change(finaliseChange(new Uint8Array(8).fill(7))));
        expect([again.version, again.finalisation]).toEqual([version, finalisation]);
      }
    },
  );
});

describe("the first finalisation", () => {
  test.each([1, 2, 3])(
    "is atomic on each disk, and completes after a power loss at any point (n%i)",
    async (number) => {
      const formats = new Set<unknown>();
      // Each round lets the node begin one more disk write, until the finalisation completes before the power loss.
      for (let batches = 0, isComplete = false; !isComplete; batches++) {
        const cluster = VirtualCluster.stopped();
        const victim = cluster.node(number);
        await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
        const before = victim.disk.calls.batch;
        const hasEnded = (): boolean =>
          cluster.nodes.every(
            ({ clusterConfig: it }) => it.finalisation !== undefined && it.votedSince === undefined,
          );
        await cluster.time.runUntil(
          () => hasEnded() || victim.disk.calls.batch >= before + batches,
        );
        isComplete = hasEnded();
        victim.losePower();
        const { format } = readIdentityEntry(victim).fields;
        // "mdocument" is the storage key of the cluster configuration.
        const stored = victim.disk.entries().find(([key]) => latin1Text(key) === "mdocument");
        const isFinal = stored !== undefined && latin1Text(stored[1]).includes("finality");
        expect(format).toBe(isFinal ? 2 : 1);
        formats.add(format);
        await cluster.run(victim.start());
        await cluster.untilConnected();
        await cluster.untilFinalised();
        for (const node of cluster.nodes) {
          expect(node.clusterConfig.finalisation?.identity).toBe(
            finalisations(cluster)[0]?.identity,
          );
          expect(readIdentityEntry(node).fields["format"]).toBe(2);
        }
      }
      expect(formats).toEqual(new Set([1, 2]));
    },
  );
});

describe("an upgrade under clock skew", () => {
  test("is not finalised early when the deciding node's clock is a day ahead", async () => {
    const dayMs = 86_400_000;
    const cluster = await openUpgradedCluster({
      options: { finaliseAfterMs: dayMs, clockOffsetMaxMs: 1_000 },
    });
    const n1 = cluster.node(1);
    n1.kill();
    n1.wallOffsetMs = dayMs + 1;
    await cluster.run(n1.start());
    await cluster.untilConnected();
    await cluster.time.advance(10_000);
    expect(n1.clockProblem).toBeDefined();
    expect(finalReleases(cluster)).toEqual(NOT_FINAL);
  });
});

describe("a member on a newer release", () => {
  const NEWER_RELEASE = { release: "9.0.0" };

  test.each([1, 2])(
    "serves requests with the older members, but the upgrade to its release cannot be finalised (n%i)",
    async (number) => {
      const cluster = VirtualCluster.stopped({ options: { finaliseAfterMs: 0 } });
      const [newer, other] = [cluster.node(number), cluster.node(3 - number)];
      newer.handshakeOverrides = NEWER_RELEASE;
      await startMixed(cluster);
      const expectReadsAndWrites = async (value: string): Promise<void> => {
        await cluster.run(newer.put("key", value, { w: 3 }));
        expect(valueOf(await cluster.run(other.get("key", { r: 3 })))).toBe(value);
        await cluster.run(other.put("key", `${value} too`, { w: 3 }));
        expect(valueOf(await cluster.run(newer.get("key", { r: 3 })))).toBe(`${value} too`);
        expect((await cluster.run(other.list())).keys).toHaveLength(1);
      };
      expect(other.member(newer).release).toBe(NEWER_RELEASE.release);
      await expectReadsAndWrites("before");
      await upgradeN3(cluster);
      await cluster.run(other.change(FINALISE));
      expect(new Set(finalisations(cluster).map((it) => it?.release))).toEqual(
        new Set([FORMAT_RELEASE]),
      );
      await expectReadsAndWrites("after");
      const early = finaliseChange(new Uint8Array(8), NEWER_RELEASE.release);
      expect(await failureOf(cluster.run(other.change(early)))).toMatchObject({
        code: "upgrade-incomplete",
        message: expect.stringContaining(`${other.id} runs ${FORMAT_RELEASE}`),
      });
    },
  );
});

describe("in a finalised cluster (one that can no longer be rolled back)", () => {
  test("a joining or wiped node gets the cluster identity and a format 2 data directory", async () => {
    const cluster = await VirtualCluster.open();
    const n2 = cluster.node(2);
    n2.kill();
    n2.disk = new SimulatedDisk();
    await cluster.run(n2.start());
    await cluster.untilConnected();
    const n4 = await cluster.join();
    await cluster.untilRebalanced();
    const { finalisation } = cluster.node(1).clusterConfig;
    for (const node of [n2, n4]) {
      expect(node.clusterConfig.finalisation).toEqual(finalisation);
      expect(readIdentityEntry(node).fields["format"]).toBe(2);
    }
  });

  test("a salvaged data directory starts in format 2, even with all peers down", async () => {
    const cluster = await VirtualCluster.open();
    const n2 = cluster.node(2);
    for (const node of cluster.nodes) node.kill();
    const salvaged = new SimulatedDisk();
    const [from, to] = [await n2.disk.open(), await salvaged.open()];
    await salvageDatabase({ from, to });
    await to.close();
    n2.disk = salvaged;
    await cluster.run(n2.start());
    expect(n2.clusterConfig.finalisation).toBeDefined();
    expect(readIdentityEntry(n2).fields).toMatchObject({ format: 2, startEpoch: 1 });
  });

  test("a member that is rolled back to the previous release is rejected by its peers", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    n3.kill();
    n3.handshakeOverrides = { release: BASELINE };
    await cluster.run(n3.start());
    await cluster.time.advance(3_000);
    for (const node of [n1, n2]) expect(node.isConnectedTo(n3)).toBe(false);
    // The release was the only obstacle.
    n3.kill();
    n3.handshakeOverrides = {};
    await cluster.run(n3.start());
    await cluster.time.advance(3_000);
    for (const node of [n1, n2]) expect(node.isConnectedTo(n3)).toBe(true);
  });
});
