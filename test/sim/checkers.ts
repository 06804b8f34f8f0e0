import {
  COLLECTION_CHECKERS,
  LWW_CHECKERS,
  ofEachSibling,
  SIBLINGS_CHECKERS,
  STRONG_CHECKERS,
} from "../../src/test-bench/checker/check-all.ts";
import type { Checker, Operation } from "../../src/test-bench/checker/history.ts";
import { linearizableRegister } from "../../src/test-bench/checker/linearizable/linearizable-register.ts";
import { expiry, type Deciding } from "../support/checkers/expiry.ts";
import { oneConfig } from "../support/checkers/one-config.ts";
import { lostSiblings } from "../../src/test-bench/checker/guarantees/lost-siblings.ts";
import { monotonicReads } from "../../src/test-bench/checker/guarantees/monotonic-reads.ts";
import { monotonicWrites } from "../../src/test-bench/checker/sessions/monotonic-writes.ts";
import { sessionMonotonicReads } from "../../src/test-bench/checker/sessions/session-monotonic-reads.ts";
import { writesFollowReads } from "../../src/test-bench/checker/sessions/writes-follow-reads.ts";
import { DEFAULT_BUCKET } from "../../src/core/buckets/bucket.ts";
import { utf8 } from "../../src/core/encoding/bytes.ts";
import { parseKey } from "../../src/core/ids.ts";
import { recordKey } from "../../src/core/record-key.ts";
import { isStrong, mayLoseReads, type Scenario } from "./scenario/scenario.ts";
import type { World } from "./world/world.ts";

/**
 * Step limit of the linearizability search. One run in thousands takes more than a few
 * milliseconds.
 */
const STEPS_MAX = 5_000_000;

/** The checkers for the run. Some are given the clock offsets. */
export function checkersOf(world: World): readonly Checker[] {
  const { scenario, machines } = world;
  const { clockOffsetMaxMs } = scenario;
  const clocks = machines.map((it) => it.wallOffsets);
  const judged =
    isStrong(scenario) || scenario.changesN === true
      ? byOneClock(
          expiry(clocks, {
            clockOffsetMaxMs,
            leaseLimitsOf: (read) => world.inferredLeases?.limitsOf(read),
          }),
        )
      : expiry(clocks, {
          clockOffsetMaxMs,
          decidingOn: (operation) => expiryClocksOf(operation, world),
        });
  const clockAhead = Math.max(...machines.map((it) => it.wallOffsets.greatest));
  const byClocks = new Map<Checker, Checker>([
    [
      linearizableRegister,
      (history) => linearizableRegister(history, { clockAhead, stepsMax: STEPS_MAX }),
    ],
    [lostSiblings, (history) => lostSiblings(history, { clockAhead })],
  ]);
  return [
    ...checkersFor(scenario)
      .filter((it) => it !== writesFollowReads || !mayLoseReads(scenario))
      .filter((it) => !LOST_IN_BACKGROUND.includes(it) || scenario.changesReadRepair !== true)
      .map((it) => byClocks.get(it) ?? it),
    oneConfig,
    scenario.siblings === undefined ? judged : ofEachSibling(judged),
  ];
}

/**
 * The clocks that decide whether a version has expired; undefined if the key's replicas can change.
 */
function expiryClocksOf({ key, node }: Operation, world: World): Deciding | undefined {
  const { machines, scenario } = world;
  const coordinator = machines.find(({ id }) => id === node)?.wallOffsets;
  if (coordinator === undefined || scenario.joiners !== undefined) return undefined;
  const list = world.replicasOf(recordKey(DEFAULT_BUCKET, parseKey(utf8(key))));
  const replicas = machines.filter(({ id }) => list.includes(id)).map((it) => it.wallOffsets);
  return { coordinator, replicas };
}

/**
 * In a strong bucket only the proposer's clock decides whether a version has expired. Also,
 * lowering N may lower R.
 */
function byOneClock(checker: Checker): Checker {
  return ({ operations, ...history }) =>
    checker({ ...history, operations: operations.map((it) => ({ ...it, r: 1 })) });
}

/** The guarantees that `readRepair=background` gives up for unacknowledged writes. */
const LOST_IN_BACKGROUND: readonly Checker[] = [
  monotonicReads,
  monotonicWrites,
  sessionMonotonicReads,
  writesFollowReads,
];

/** The checkers that need nothing but the history. */
export function checkersFor({ siblings, strong }: Scenario): readonly Checker[] {
  const ofRegisters = strong === undefined ? LWW_CHECKERS : STRONG_CHECKERS;
  const ofKeys = siblings === undefined ? ofRegisters : SIBLINGS_CHECKERS;
  return [...ofKeys, ...COLLECTION_CHECKERS];
}
