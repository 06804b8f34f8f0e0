// A hint is an in-memory note of a key whose write a replica missed. It holds no value: delivering it
// repairs the key.

import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { latin1Text, utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseKey, parseNodeId } from "../../../../../src/core/ids.ts";
import { recordKey, type RecordKey } from "../../../../../src/core/record-key.ts";
import { sleep } from "../../../../../src/ports/clock.ts";
import type { Replicas } from "../../../../../src/ports/replicas.ts";
import { Hints } from "../../../../../src/node/maintenance/repair/hints.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import {
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../../support/virtual/virtual-cluster.ts";

/** Slow enough that a scrub pass does not reach the MISSED keys during a test. */
const options = { antiEntropyKeysPerSecond: 20, antiEntropyEveryMs: 3_600_000 };
/** These sort before the MISSED keys, and keep the scrub pass busy. */
const FILLER_KEYS = Array.from({ length: 2_000 }, (_, i) => `a-${i}`);
const MISSED = Array.from({ length: 40 }, (_, i) => `z-${i}`);
/** Covers 1 s until hints are checked, and 2 s to repair the MISSED keys at that rate. */
const HANDOFF_MS = 6_000;

async function open(opts: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ ...opts, options: { ...options, ...opts.options } });
  await cluster.run(Promise.all(FILLER_KEYS.map((key) => cluster.node(1).put(key, "v"))));
  // Let responses arrive first: those lost to a network partition would also create hints.
  await cluster.time.advance(100);
  return cluster;
}

describe("hinted handoff", () => {
  test("delivers missed writes from every coordinator once a partitioned or crashed member returns", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    for (const [i, key] of MISSED.entries()) await cluster.run((i % 2 ? n1 : n2).put(key, "cut"));
    expect(cluster.divergentKeys(MISSED)).toEqual(MISSED);
    cluster.heal([n3], [n1, n2]);
    await cluster.time.advance(HANDOFF_MS);
    expect(cluster.divergentKeys(MISSED)).toEqual([]);
    n3.kill();
    for (const key of MISSED) await cluster.run(n1.delete(key));
    await cluster.run(n3.start());
    await cluster.time.advance(HANDOFF_MS);
    expect(cluster.divergentKeys(MISSED)).toEqual([]);
  });
});

/** The delay before hints are first checked. */
const FIRST_CHECK_MS = 1_000;

describe("hints for a peer", () => {
  const PEER = parseNodeId("n3");
  const keyNamed = (name: string): RecordKey => recordKey(DEFAULT_BUCKET, parseKey(utf8(name)));

  /**
   * One node's hints, for a peer whose liveness the test controls.
   * @param repair delivers one hint, and returns the record's size in bytes
   * @param isServing whether client requests are in flight
   */
  async function setUp(repair: (key: RecordKey) => Promise<number>, isServing = () => false) {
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
        clientLoad: { checkBusy: isServing },
        notifyBehind: async () => peer.canPull,
        replicas: replicas as unknown as Replicas,
        repair,
        telemetry,
      },
    );
    return { cluster, hints, peer, hintCount: () => telemetry.gauge("hints", PEER) };
  }

  test("are capped at 100,000, and dropped after 30 s of failed repairs", async () => {
    let attempts = 0;
    const refuse = () => {
      attempts += 1;
      return Promise.reject(new KvError("read-unavailable", "no"));
    };
    const { cluster, hints, hintCount } = await setUp(refuse);
    for (let i = 0; i <= 100_000; i++) hints.add(PEER, keyNamed(`${i}`));
    expect(hintCount()).toBe(100_000);
    await cluster.time.advance(60_000);
    expect(hintCount()).toBe(0);
    // One batch of 64 hints is attempted per second.
    expect(attempts).toBe(30 * 64);
  });

  test("are dropped at the 100,000 limit if the peer can catch up by Merkle tree repair instead", async () => {
    let attempts = 0;
    const { cluster, hints, hintCount, peer } = await setUp(async () => ++attempts);
    peer.canPull = true;
    for (let i = 0; i < 100_000; i++) hints.add(PEER, keyNamed(`${i}`));
    await cluster.time.advance(2 * FIRST_CHECK_MS);
    expect([hintCount(), attempts]).toEqual([0, 0]);
  });

  test.for([
    ["no client waits", false],
    ["clients wait", true],
  ] as const)(
    "are delivered at ten times the anti-entropy rate while %s",
    async ([, hasClients]) => {
      const remaining: number[] = [];
      const { cluster, hints, hintCount } = await setUp(
        () => Promise.resolve(100),
        () => hasClients,
      );
      // At 10 × 1,000 keys/s these take 5 s: some remain at the last sample (4.8 s), and none at 6 s.
      for (let i = 0; i < 50_000; i++) hints.add(PEER, keyNamed(`${i}`));
      await cluster.time.advance(FIRST_CHECK_MS);
      for (let i = 0; i < 5; i++) {
        remaining.push(hintCount() ?? Number.NaN);
        await cluster.time.advance(1_200);
      }
      // The count falls from each sample to the next.
      expect(remaining).toEqual([...new Set(remaining)].toSorted((a, b) => b - a));
      expect(remaining.at(-1)).toBeGreaterThan(0);
      expect(hintCount()).toBe(0);
    },
  );

  test("are delivered at a third of the rate when repairs are slow and clients are waiting", async () => {
    const repairsWhile = async (isServing: boolean): Promise<number> => {
      let repaired = 0;
      const slow = async () => {
        repaired += 1;
        await sleep(cluster.time.clock(), 100);
        return 100;
      };
      const { cluster, hints } = await setUp(slow, () => isServing);
      for (let i = 0; i < 20_000; i++) hints.add(PEER, keyNamed(`${i}`));
      await cluster.time.advance(20_000);
      return repaired;
    };
    const [quiet, busy] = [await repairsWhile(false), await repairsWhile(true)];
    expect(quiet).toBeGreaterThan(1_000);
    expect(busy / quiet).toBeGreaterThan(0.25);
    expect(busy / quiet).toBeLessThan(0.4);
  });

  test("are not starved by another peer that keeps missing writes", async () => {
    const repaired = new Set<string>();
    const repairAndAddHint = async (key: RecordKey): Promise<number> => {
      repaired.add(latin1Text(key));
      hints.add(PEER, keyNamed(`${repaired.size}`));
      return 100;
    };
    const { cluster, hints } = await setUp(repairAndAddHint, () => true);
    hints.add(PEER, keyNamed("first"));
    const key = keyNamed("of another");
    hints.add(parseNodeId("n2"), key);
    await cluster.time.advance(5_000);
    expect(repaired).toContain(latin1Text(key));
  });

  test("are kept if the peer goes down while they are being delivered", async () => {
    const { cluster, hints, peer, hintCount } = await setUp(() => {
      peer.isUp = false;
      return Promise.resolve(100);
    });
    hints.add(PEER, keyNamed("k"));
    await cluster.time.advance(100_000);
    expect(hintCount()).toBe(1);
  });
});
