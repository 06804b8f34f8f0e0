import type { ErrorCode } from "../../../src/core/errors.ts";
import type { Operation } from "../../../src/test-bench/checker/history.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";

/** The duration of one fault: longer than the period for which a slow peer is queried last. */
const FAULT_MS = 7_000;
/**
 * By then every peer has detected the fault: an unresponsive node loses its connections after a
 * second.
 */
const DETECTION_MS = 2_000;
/** A client notices an operation that takes longer. */
const SLOW_MS = 1_000;
/** Pause between two faults, so that the effects of the first are over before the second. */
const PAUSE_MS = 3_000;
const SLOW_DISK_MS = 150;
const SLOW_NODE_MS = 300;
/** The errors that the clients' own requests provoke, with or without a fault. */
const REFUSALS: readonly ErrorCode[] = [
  "condition-unmet",
  "context-invalid",
  "context-required",
  "context-too-large",
  "session-invalid",
  "too-many-siblings",
  "write-id-reused",
];

/** @returns a function that ends the fault. */
type FaultContext = (world: World, machine: SupervisedMachine) => () => void;

const INJECTORS: readonly (readonly [name: string, strike: FaultContext])[] = [
  ["killed", (_, machine) => (machine.kill(), () => machine.start())],
  ["paused", (_, machine) => (machine.pause(), () => machine.resume())],
  ["cut off", cutOff],
  ["silent", silence],
  ["on a slow disk", (world, machine) => slowDisk(world, machine, SLOW_DISK_MS)],
  ["on a disk that hangs", (world, machine) => slowDisk(world, machine, FAULT_MS)],
  ["slow", slowNode],
];

interface InjectedFault {
  readonly machine: SupervisedMachine;
  readonly name: string;
  readonly at: number;
}

/**
 * Injects faults into one node at a time, so that the others always have a quorum. Soon after each
 * fault begins, the other nodes must serve all of their clients.
 */
export class SingleNodeFaults {
  readonly #world: World;
  readonly #rng: SeededRng;
  readonly #injected: InjectedFault[] = [];
  #over = false;

  constructor(world: World) {
    this.#world = world;
    this.#rng = world.rng.fork("lone faults");
    this.#next();
  }

  /** Stops injecting faults, and checks the responses that clients got meanwhile. */
  end(): void {
    this.#over = true;
    const { liveness, operations } = this.#world;
    for (const { machine, name, at } of this.#injected) {
      const [from, until] = [at + DETECTION_MS, at + FAULT_MS];
      for (const operation of operations) {
        if (operation.node === machine.id) continue;
        if (operation.call < from || operation.call > until) continue;
        liveness.examine();
        if (isServed(operation)) continue;
        liveness.violation(
          operation.key,
          [operation],
          () =>
            `${machine.id} alone was ${name} from ${at} on, and a ${operation.kind} through ${operation.node}, ` +
            `called at ${operation.call}, ended at ${operation.end} with ${operation.error ?? "success"}.`,
        );
      }
    }
  }

  #next(): void {
    const { machines, time, trace, sometimes } = this.#world;
    time.after(PAUSE_MS, () => {
      const machine = machines[this.#rng.below(machines.length)];
      const [name, strike] = INJECTORS[this.#rng.below(INJECTORS.length)] ?? [];
      if (this.#over || machine === undefined || name === undefined || strike === undefined) return;
      trace.note(time.now(), `${machine.id} is ${name}`);
      sometimes.note(`one node alone was ${name}`);
      this.#injected.push({ machine, name, at: time.now() });
      const undoFault = strike(this.#world, machine);
      time.after(FAULT_MS, () => {
        undoFault();
        this.#next();
      });
    });
  }
}

/** Served in time, or rejected because of the request itself. */
function isServed({ call, end, outcome, error }: Operation): boolean {
  if (outcome === "ok") return (end ?? Infinity) - call <= SLOW_MS;
  return REFUSALS.some((code) => code === error);
}

function cutOff({ network, machines }: World, machine: SupervisedMachine): () => void {
  const pairs = pairsOf(machines, machine);
  for (const [a, b] of pairs) network.cut(a.id, b.id);
  return () => {
    for (const [a, b] of pairs) network.heal(a.id, b.id);
  };
}

function silence({ network, machines }: World, machine: SupervisedMachine): () => void {
  const pairs = pairsOf(machines, machine);
  for (const [a, b] of pairs) network.setDeliveryPolicy(a.id, b.id, () => []);
  return () => {
    for (const [a, b] of pairs) network.setDeliveryPolicy(a.id, b.id, undefined);
  };
}

function slowDisk({ slowDisks }: World, machine: SupervisedMachine, ms: number): () => void {
  slowDisks.set(machine, ms);
  return () => slowDisks.delete(machine);
}

function slowNode({ slowLinks, machines }: World, machine: SupervisedMachine): () => void {
  const links = pairsOf(machines, machine).map(([a, b]) => `${a.id} ${b.id}`);
  for (const link of links) slowLinks.set(link, SLOW_NODE_MS);
  return () => {
    for (const link of links) slowLinks.delete(link);
  };
}

function pairsOf(
  machines: readonly SupervisedMachine[],
  machine: SupervisedMachine,
): readonly (readonly [SupervisedMachine, SupervisedMachine])[] {
  const others = machines.filter((other) => other !== machine);
  return others.flatMap((other) => [[machine, other] as const, [other, machine] as const]);
}
