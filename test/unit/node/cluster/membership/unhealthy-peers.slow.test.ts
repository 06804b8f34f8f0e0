import { describe, expect, test } from "vitest";
import type { Config } from "../../../../../src/core/config/config.ts";
import { sleep } from "../../../../../src/ports/clock.ts";
import type { Message } from "../../../../../src/simulation/adapters/in-process-network.ts";
import {
  LATENCY_MS,
  VirtualCluster,
  type SentRequest,
} from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";

const CLIENTS = 8;
const THINK_TIME_MS = 20;
/** Far more than the 5 ms or so that an operation takes without faults. */
const SLOW_MS = 60;
const FAULT_AT_MS = 1_000;
const FAULT_MS = 4_000;
/** From the end of the fault to the end of the run. */
const RECOVERY_MS = 7_000;
/** A peer that responded late, rather than not at all, is avoided for up to this long. */
const AVOIDED_MS_MAX = 6_000;

interface CompletedOperation {
  readonly client: number;
  readonly at: number;
  readonly tookMs: number;
  readonly error: string | undefined;
}

interface Run {
  readonly cluster: VirtualCluster;
  /** Times count from the beginning of the fault. */
  readonly completed: readonly CompletedOperation[];
  /** The requests sent to n3. */
  readonly requests: readonly SentRequest[];
}

type Fault = (cluster: VirtualCluster, faulty: VirtualNode) => () => void;

/** Runs clients on the first `entryNodes` nodes, with 50% reads, and injects `fault` into n3 for FAULT_MS. */
async function underLoad(
  fault: Fault,
  options: Partial<Config> = {},
  entryNodes = 2,
): Promise<Run> {
  const cluster = await VirtualCluster.open({ options });
  const { time } = cluster;
  const faultAt = time.now() + FAULT_AT_MS;
  const completed: CompletedOperation[] = [];
  const clock = time.clock();
  const client = async (number: number): Promise<void> => {
    const choices = cluster.rng.fork("client").fork(number);
    const node = cluster.node(1 + (number % entryNodes));
    while (time.now() < faultAt + FAULT_MS + RECOVERY_MS) {
      await sleep(clock, choices.below(2 * THINK_TIME_MS));
      const key = `key-${choices.below(50)}`;
      const at = time.now();
      const operation = choices.below(2) === 0 ? node.get(key) : node.put(key, `at ${at}`);
      const error = await operation.then(
        () => undefined,
        (thrown: unknown) => String(thrown),
      );
      completed.push({ client: number, at: at - faultAt, tookMs: time.now() - at, error });
    }
  };
  const clients = Promise.all(Array.from({ length: CLIENTS }, (_, i) => client(i)));
  await time.advance(FAULT_AT_MS);
  const heal = fault(cluster, cluster.node(3));
  await time.advance(FAULT_MS);
  heal();
  await cluster.run(clients);
  const requests = cluster.requests
    .filter(({ to }) => to === "n3")
    .map((request) => ({ ...request, at: request.at - faultAt }));
  return { cluster, completed, requests };
}

/** A fault that drops matching messages until it is healed. */
const dropping =
  (isLost: (cluster: VirtualCluster, faulty: VirtualNode, message: Message) => boolean): Fault =>
  (cluster, faulty) => {
    // A delivery policy returns a message's delay as [ms], or [] to drop it.
    cluster.deliveryPolicy = (message) => (isLost(cluster, faulty, message) ? [] : [LATENCY_MS]);
    return () => {
      cluster.deliveryPolicy = () => [LATENCY_MS];
    };
  };

function expectNoErrors({ completed }: Run): void {
  // Shows that the clients kept running throughout.
  expect(completed.length).toBeGreaterThan(2_500);
  expect(completed.filter(({ error }) => error !== undefined)).toEqual([]);
}

/** Expects that no client has more than `perClientMax` slow operations, and that all finish before `untilMs`. */
function expectSlow(
  { completed }: Pick<Run, "completed">,
  limits: { readonly perClientMax: number; readonly untilMs: number },
): void {
  const slow = completed.filter(({ tookMs }) => tookMs > SLOW_MS);
  for (let number = 0; number < CLIENTS; number++) {
    const own = slow.filter(({ client }) => client === number);
    expect(own.length, JSON.stringify(own)).toBeLessThanOrEqual(limits.perClientMax);
  }
  expect(Math.max(0, ...slow.map(({ at, tookMs }) => at + tookMs))).toBeLessThan(limits.untilMs);
}

/** The times at which n3 was selected as a replica. Writes are excluded: they go to all replicas. */
function selectionTimes({ requests }: Run): readonly number[] {
  return requests.flatMap(({ kind, at }) => (kind.startsWith("write") ? [] : [at]));
}

/** Expects that, from 2 s into the fault, under 1% of operations query n3 (as hedged requests). */
function expectAvoided(run: Run): void {
  const isInWindow = (at: number): boolean => at > 2_000 && at < FAULT_MS;
  const operations = run.completed.filter(({ at }) => isInWindow(at));
  expect(selectionTimes(run).filter(isInWindow).length).toBeLessThan(operations.length / 100);
}

function expectSelectedAgain(run: Run): void {
  expect(selectionTimes(run).filter((at) => at > FAULT_MS + AVOIDED_MS_MAX).length).toBeGreaterThan(
    50,
  );
}

describe("with n3 faulty and 8 clients on n1 and n2, no operation fails (N=3 R=W=2)", () => {
  test("pausing n3 slows at most one operation per client, all in the first 500 ms", async () => {
    const run = await underLoad((_cluster, faulty) => {
      faulty.clock.pause();
      return () => faulty.clock.resume();
    });
    expectNoErrors(run);
    expectSlow(run, { perClientMax: 1, untilMs: 500 });
    expectAvoided(run);
    expectSelectedAgain(run);
    const suspicions = run.cluster.nodes.map(({ telemetry }) =>
      run.cluster.nodes.map(({ id }) => telemetry.count("suspicions", id)),
    );
    // n1 and n2 each suspected n3 once, and never each other. n3 does not blame them for its own pause.
    expect(suspicions).toEqual([
      [0, 0, 1],
      [0, 0, 1],
      [0, 0, 0],
    ]);
  });

  test.each([
    ["outbound messages", (id: string, from: string) => from === id],
    ["inbound messages", (id: string, _from: string, to: string) => to === id],
    [
      "messages in both directions",
      (id: string, from: string, to: string) => from === id || to === id,
    ],
  ] as const)("dropping n3's %s slows at most one operation per client", async (_what, isLost) => {
    const run = await underLoad(dropping((_cluster, { id }, { from, to }) => isLost(id, from, to)));
    expectNoErrors(run);
    expectSlow(run, { perClientMax: 1, untilMs: 500 });
    expectAvoided(run);
    expectSelectedAgain(run);
  });

  test.each([100, 300, 500, 900])(
    "delaying n3's messages by %i ms slows at most two operations per client",
    async (ms) => {
      const run = await underLoad((cluster, faulty) => {
        cluster.deliveryPolicy = ({ from }) => [from === faulty.id ? ms : LATENCY_MS];
        return () => {
          cluster.deliveryPolicy = () => [LATENCY_MS];
        };
      });
      expectNoErrors(run);
      expectSlow(run, { perClientMax: 2, untilMs: 2_000 });
      expectAvoided(run);
      expectSelectedAgain(run);
    },
  );

  test("n3 flapping every 400 ms slows at most one operation per client per outage", async () => {
    const flapping: Fault = (cluster, faulty) => {
      const { time } = cluster;
      const startedAt = time.now();
      const isSilent = (): boolean => Math.floor((time.now() - startedAt) / 400) % 2 === 0;
      return dropping((_cluster, _faulty, { from }) => from === faulty.id && isSilent())(
        cluster,
        faulty,
      );
    };
    const run = await underLoad(flapping, { requestTimeoutMs: 1_000 });
    expectNoErrors(run);
    // One outage per cycle of 400 ms down and 400 ms up. An operation belongs to the cycle in which it ends.
    const cycleOf = ({ at, tookMs }: CompletedOperation): number =>
      Math.max(0, Math.min(Math.floor((at + tookMs) / 800), FAULT_MS / 800 - 1));
    for (let cycle = 0; cycle < FAULT_MS / 800; cycle++) {
      const completed = run.completed.filter((operation) => cycleOf(operation) === cycle);
      expectSlow({ completed }, { perClientMax: 1, untilMs: FAULT_MS });
    }
  });

  test("a hung disk on n3, which still answers heartbeats, slows at most two operations per client", async () => {
    const run = await underLoad(
      (_cluster, faulty) => {
        faulty.disk.pause = () => new Promise(() => {});
        return () => {};
      },
      { recordCacheBytes: 0 },
    );
    expectNoErrors(run);
    expectSlow(run, { perClientMax: 2, untilMs: FAULT_MS });
  });

  test.each([60, 100])(
    "a silent but connected n3 gets no more requests once peerSuspectInFlightMax (%i) are in flight",
    async (limit) => {
      const run = await underLoad(
        (_cluster, faulty) => {
          faulty.clock.pause();
          return () => faulty.clock.resume();
        },
        { peerSuspectInFlightMax: limit, peerSilenceMs: 60_000, requestTimeoutMs: 30_000 },
      );
      expectNoErrors(run);
      for (const { id, telemetry } of run.cluster.nodes.slice(0, 2)) {
        const unanswered = run.requests.filter(
          ({ from, at }) => from === id && at > -LATENCY_MS && at < FAULT_MS,
        );
        // Unanswered heartbeats count towards the limit too.
        expect(unanswered.length).toBeLessThanOrEqual(limit);
        expect(unanswered.length).toBeGreaterThan(limit - 10);
        expect(telemetry.count("refused", "peerSuspectInFlightMax")).toBeGreaterThan(100);
      }
    },
  );
});

test.each([
  ["n1 → n3", ["n1 n3"]],
  ["n3 → n1", ["n3 n1"]],
  ["n1 ↔ n3", ["n1 n3", "n3 n1"]],
])(
  "while the link %s is down, clients of all nodes lose under a fifth of their throughput in the first second, and under a tenth later",
  async (_name, links) => {
    const fault = dropping((_cluster, _faulty, { from, to }) => links.includes(`${from} ${to}`));
    const run = await underLoad(fault, {}, 3);
    expectNoErrors(run);
    expectSlow(run, { perClientMax: 1, untilMs: 500 });
    const startedIn = (second: number): number =>
      run.completed.filter(({ at }) => Math.floor(at / 1_000) === second).length;
    for (let second = 0; second < FAULT_MS / 1_000; second++) {
      // The slow operations fall into the first second.
      const share = second === 0 ? 0.8 : 0.9;
      expect(startedIn(second), `second ${second}`).toBeGreaterThan(share * startedIn(-1));
    }
  },
);
