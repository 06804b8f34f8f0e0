import type { FaultName, FaultStep, RecoveryStep } from "./api.ts";

/** The random choices of one schedule. */
export interface Choices {
  readonly nodes: readonly string[];
  /** The only node that the schedule wipes. Wiping two can destroy a quorum's data, which no application survives. */
  readonly victim: string;
  readonly pick: <T>(items: readonly T[]) => T;
}

interface Fault {
  readonly begin: FaultStep;
  readonly end: readonly (FaultStep | RecoveryStep)[];
}

const HEAL: readonly RecoveryStep[] = [["heal"]];

/** Amounts come from short lists, each on one side of a timeout or limit. Arbitrary ones would only lengthen shrinking. */
const DELAYS_MS = [20, 300, 3_000];
const CLOCK_OFFSETS_MS = [-2_000, -200, 200, 2_000];

export const FAULTS: Readonly<Record<FaultName, (choices: Choices) => Fault>> = {
  partition: (choices) => {
    const apart = choices.pick(choices.nodes);
    const group = someOf({ ...choices, nodes: choices.nodes.filter((id) => id !== apart) });
    return { begin: ["partition", group], end: HEAL };
  },
  isolate: ({ nodes, pick }) => ({ begin: ["isolate", pick(nodes)], end: HEAL }),
  cut: (choices) => ({ begin: ["cut", ...linkOf(choices)], end: HEAL }),
  delay: (choices) => ({
    begin: ["delay", ...linkOf(choices), choices.pick(DELAYS_MS)],
    end: HEAL,
  }),
  stopNode: ({ nodes, pick }) => {
    const id = pick(nodes);
    return { begin: ["stopNode", id], end: [["startNode", id]] };
  },
  pauseNode: ({ nodes, pick }) => {
    const id = pick(nodes);
    return { begin: ["pauseNode", id], end: [["resumeNode", id]] };
  },
  cutPower: (choices) => {
    const ids = choices.pick([choices.nodes, someOf(choices)]);
    return { begin: ["cutPower", ...ids], end: ids.map((id) => ["startNode", id]) };
  },
  setClockOffset: ({ nodes, pick }) => {
    const id = pick(nodes);
    return {
      begin: ["setClockOffset", id, pick(CLOCK_OFFSETS_MS)],
      end: [["setClockOffset", id, 0]],
    };
  },
  loseRequests: (choices) => lossOf("loseRequests", choices),
  loseResponses: (choices) => lossOf("loseResponses", choices),
  wipeNode: ({ victim }) => ({ begin: ["wipeNode", victim], end: [["startNode", victim]] }),
  addNode: () => ({ begin: ["addNode"], end: [] }),
  removeNode: ({ nodes, pick }) => ({ begin: ["removeNode", pick(nodes)], end: [] }),
};

export const FAULT_NAMES = Object.keys(FAULTS) as readonly FaultName[];
/** A wipe loses the writes made at W=1, and a change of members takes long. */
export const OPT_IN_FAULTS: readonly FaultName[] = ["wipeNode", "addNode", "removeNode"];
/** These need a second node. */
export const PEER_FAULTS: readonly FaultName[] = [
  "partition",
  "isolate",
  "cut",
  "delay",
  "wipeNode",
  "removeNode",
];

function lossOf(name: "loseRequests" | "loseResponses", choices: Choices): Fault {
  const steps: readonly FaultStep[] = [
    [name],
    [name, { count: 1 }],
    [name, { nodes: someOf(choices) }],
  ];
  return { begin: choices.pick(steps), end: HEAL };
}

/** At least one node. */
function someOf({ nodes, pick }: Choices): readonly string[] {
  const certain = pick(nodes);
  return nodes.filter((id) => id === certain || pick([false, false, true]));
}

function linkOf({ nodes, pick }: Choices): readonly [string, string] {
  const from = pick(nodes);
  return [from, pick(nodes.filter((id) => id !== from))];
}
