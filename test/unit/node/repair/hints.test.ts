import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { latin1Text, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { parseKey, parseNodeId } from "../../../../src/core/ids.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import type { RecordKey } from "../../../../src/core/record-key.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import type { Replicas } from "../../../../src/ports/replicas.ts";
import { Hints } from "../../../../src/node/repair/hints.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualClusterOptions } from "../../../support/virtual/virtual-cluster.ts";

/** So slow that a comparison of all keys comes to the last ones after these tests. */
const options = { antiEntropyKeysPerSecond: 20, antiEntropyEveryMs: 3_600_000 };
const OTHERS = Array.from({ length: 2_000 }, (_, i) => `a-${i}`);
const MISSED = Array.from({ length: 40 }, (_, i) => `z-${i}`);
/** A second until hints are looked at, and two for as many keys at that pace. */
const HANDED_OFF_MS = 6_000;

async function open(opts: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ ...opts, options: { ...options, ...opts.options } });
  await cluster.run(Promise.all(OTHERS.map((key) => cluster.node(1).put(key, "v"))));
  // Answers that a cut took away would be hints, too.
  await cluster.time.advance(100);
  return cluster;
}

describe("what a member has missed is repaired as soon as it is back", () => {
  test("by each node that sent it writes, whether it was cut off or down", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    for (const [i, key] of MISSED.entries()) await cluster.run((i % 2 ? n1 : n2).put(key, "cut"));
    expect(cluster.differing(MISSED)).toEqual(MISSED);
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(HANDED_OFF_MS);
    expect(cluster.differing(MISSED)).toEqual([]);
    n3.kill();
    for (const key of MISSED) await cluster.run(n1.delete(key));
    await cluster.run(n3.start());
    await cluster.time.advance(HANDED_OFF_MS);
    expect(cluster.differing(MISSED)).toEqual([]);
  });
});

/** When hints are looked at first. */
const LOOK_MS = 1_000;

describe("hints of a peer", () => {
  const PEER = parseNodeId("n3");
  const keyNamed = (name: string): RecordKey => recordKey(DEFAULT_BUCKET, parseKey(utf8(name)));

  /** Hints of one node of a cluster, whose peer is there or not as the test wants. */
  async function stage(repair: (key: RecordKey) => Promise<number>, isServing = () => false) {
    const cluster = await VirtualCluster.open();
    const telemetry = new RecordingTelemetry();
    const peer = { isUp: true, canPull: false };
    const replicas = {
      self: parseNodeId("n1"),
      isPrompt: (node: string) => node !== PEER || peer.isUp,
    };
    const hints = new Hints(
      { antiEntropyKeysPerSecond: 1_000 },
      {
        clock: cluster.time.clock(),
        clusterConfig: () => cluster.node(1).clusterConfig,
        isServing,
        notifyBehind: async () => peer.canPull,
        replicas: replicas as unknown as Replicas,
        repair,
        telemetry,
      },
    );
    return { cluster, hints, peer, noted: () => telemetry.gauge("hints", PEER) };
  }

  test("end with a bound, and are given up when nothing can be repaired for half a minute", async () => {
    let tried = 0;
    const refuse = () => {
      tried += 1;
      return Promise.reject(new KvError("read-unavailable", "no"));
    };
    const { cluster, hints, noted } = await stage(refuse);
    for (let i = 0; i <= 100_000; i++) hints.add(PEER, keyNamed(`${i}`));
    expect(noted()).toBe(100_000);
    await cluster.time.advance(60_000);
    expect(noted()).toBe(0);
    expect(tried).toBe(30 * 64);
  });

  test("are dropped after an overflow if the peer starts a tree exchange", async () => {
    let tried = 0;
    const { cluster, hints, noted, peer } = await stage(async () => ++tried);
    peer.canPull = true;
    for (let i = 0; i < 100_000; i++) hints.add(PEER, keyNamed(`${i}`));
    await cluster.time.advance(2 * LOOK_MS);
    expect([noted(), tried]).toEqual([0, 0]);
  });

  test.for([
    ["no client waits", false],
    ["clients wait", true],
  ] as const)("are handed over at ten times the pace of a comparison while %s", async ([, is]) => {
    const left: number[] = [];
    const { cluster, hints, noted } = await stage(
      () => Promise.resolve(100),
      () => is,
    );
    for (let i = 0; i < 50_000; i++) hints.add(PEER, keyNamed(`${i}`));
    await cluster.time.advance(LOOK_MS);
    for (let i = 0; i < 5; i++) {
      left.push(noted() ?? Number.NaN);
      await cluster.time.advance(1_200);
    }
    // The gauge tells how far it is.
    expect(left).toEqual([...new Set(left)].toSorted((a, b) => b - a));
    expect(left.at(-1)).toBeGreaterThan(0);
    expect(noted()).toBe(0);
  });

  test("leave half of the time to clients who wait, where repairs are slow", async () => {
    const repairsWhile = async (isServing: boolean): Promise<number> => {
      let repaired = 0;
      const slow = async () => {
        repaired += 1;
        await sleep(cluster.time.clock(), 100);
        return 100;
      };
      const { cluster, hints } = await stage(slow, () => isServing);
      for (let i = 0; i < 20_000; i++) hints.add(PEER, keyNamed(`${i}`));
      await cluster.time.advance(20_000);
      return repaired;
    };
    const [quiet, busy] = [await repairsWhile(false), await repairsWhile(true)];
    expect(quiet).toBeGreaterThan(1_000);
    expect(busy / quiet).toBeGreaterThan(0.4);
    expect(busy / quiet).toBeLessThan(0.6);
  });

  test("are handed over to each member, although another one goes on missing writes", async () => {
    const repaired = new Set<string>();
    const goesOn = async (key: RecordKey): Promise<number> => {
      repaired.add(latin1Text(key));
      hints.add(PEER, keyNamed(`${repaired.size}`));
      return 100;
    };
    const { cluster, hints } = await stage(goesOn, () => true);
    hints.add(PEER, keyNamed("first"));
    const key = keyNamed("of another");
    hints.add(parseNodeId("n2"), key);
    await cluster.time.advance(5_000);
    expect(repaired).toContain(latin1Text(key));
  });

  test("stay while it is away, also if it goes while its keys are read from the others", async () => {
    const { cluster, hints, peer, noted } = await stage(() => {
      peer.isUp = false;
      return Promise.resolve(100);
    });
    hints.add(PEER, keyNamed("k"));
    await cluster.time.advance(100_000);
    expect(noted()).toBe(1);
  });
});
