// 64 clients read and write while packets between nodes are dropped. "Unaffected" means no error, no consistency
// violation, no request that takes over a second, and at least half the throughput from the first moment of the fault.
// test/unit/node/cluster/membership/unhealthy-peers.slow.test.ts holds the same faults to tighter limits on virtual time.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  memberStates,
  startCluster,
  waitConnected,
  type Cluster,
} from "../support/processes/cluster.ts";
import { needsNetwork, Network } from "./nemesis/network.ts";
import type { Link } from "../../src/test-bench/links/links.ts";
import { expectLimitedClientImpact, runFault, type FaultRun } from "./workload/fault-run.ts";

const IDS = ["n1", "n2", "n3"] as const;
const PARTITION_MS = 6_000;
const SECONDS = PARTITION_MS / 1_000;
const N1_TO_N3: Link = { from: "n1", to: "n3" };
const N3_TO_N1: Link = { from: "n3", to: "n1" };
const N3_LINKS: readonly Link[] = [
  N1_TO_N3,
  N3_TO_N1,
  { from: "n2", to: "n3" },
  { from: "n3", to: "n2" },
];

/** On a busy machine a peer may be suspect for a moment. */
const REACHABLE = expect.stringMatching(/^(connected|suspect)$/) as unknown;

let network: Network;
let cluster: Cluster;

/** The state of n3 as n1 and n2 reported it at the end of the network partition. */
let reportedN3States: readonly unknown[];

async function recordStatesAndHeal(): Promise<void> {
  const states = await Promise.all(["n1", "n2"].map((id) => memberStates(cluster.node(id))));
  reportedN3States = states.map((ofMember) => ofMember.get("n3"));
  network.heal();
}

describe.skipIf(!needsNetwork())("network partitions under load (N=3 R=W=2)", () => {
  beforeAll(async () => {
    network = new Network(IDS);
    cluster = await startCluster({ nodes: IDS.length, ...network.placement });
  });

  afterAll(async () => {
    await cluster?.stop();
    network?.[Symbol.dispose]();
  });

  test.each([
    { name: "n1 → n3", links: [N1_TO_N3] },
    { name: "n3 → n1", links: [N3_TO_N1] },
    { name: "n1 ↔ n3", links: [N1_TO_N3, N3_TO_N1] },
  ])(
    `clients of all nodes are unaffected while the link $name is down for ${SECONDS} s`,
    async ({ links }) => {
      const begin = (): void => links.forEach((link) => network.cut(link));
      const fault = { ms: PARTITION_MS, begin, end: recordStatesAndHeal };
      expectUnaffected(await runFault(fault, cluster.urls));
      expect(reportedN3States).toEqual([expect.not.stringMatching(/^connected$/), REACHABLE]);
      await waitConnected(cluster.node("n1"));
    },
  );

  test(`clients of n1 and n2 are unaffected while n3 is isolated for ${SECONDS} s`, async () => {
    const begin = (): void => N3_LINKS.forEach((link) => network.cut(link));
    const fault = { ms: PARTITION_MS, begin, end: recordStatesAndHeal };
    expectUnaffected(await runFault(fault, urlsOfN1AndN2()));
    expect(reportedN3States).not.toContain("connected");
    await waitConnected(cluster.node("n1"));
    await waitConnected(cluster.node("n2"));
  });

  test(`clients of n1 and n2 are unaffected while n3 restarts and n1 cannot connect to it`, async () => {
    const begin = async (): Promise<void> => {
      // Blocks only new connections.
      network.cut(N1_TO_N3, "connects");
      await cluster.node("n3").restart();
    };
    expectUnaffected(
      await runFault({ ms: PARTITION_MS, begin, end: recordStatesAndHeal }, urlsOfN1AndN2()),
    );
    expect(reportedN3States).toEqual([expect.not.stringMatching(/^connected$/), REACHABLE]);
    await waitConnected(cluster.node("n1"));
  });
});

function expectUnaffected(run: FaultRun): void {
  expectLimitedClientImpact(run);
  expect(run.slow, "slow requests, even before the fault is detected").toEqual([]);
  expect(run.during, "operations per second during the fault").toBeGreaterThan(run.before / 2);
}

function urlsOfN1AndN2(): readonly string[] {
  return [cluster.node("n1").url, cluster.node("n2").url];
}
