import { assert } from "../../../../core/assert.ts";
import { Cluster, type Drain } from "../cluster/cluster.ts";
import type { PlayingMachine, Repaired } from "../cluster/playing-machine.ts";
import type { Settings } from "../cluster/settings.ts";
import { Client } from "../clients/client.ts";
import { Workload } from "../clients/workload.ts";
import { History, type ClientOp } from "../clients/history.ts";
import { Names } from "../clients/names.ts";
import type { Sizes } from "../clients/requests.ts";
import { storedNow } from "../clients/work.ts";
import { assess } from "../verdicts/assess.ts";
import type { Disk, Scene } from "../verdicts/scene.ts";
import { named } from "../verdicts/format.ts";
import { Log } from "./log.ts";
import type { Step, Taken, LinkAction, NodeAction } from "./step.ts";

export const STEPS_MAX = 200;
/** The maximum virtual duration. A browser replays a run of this length within seconds. */
export const RUN_MS_MAX = 180_000;
const OPS_MAX = 500;
/** A node that is not ready this long after the last step will not recover without another step. */
const SETTLING_MS_MAX = 6_000;

/** A cluster, its clients and the injected faults. A run is a deterministic function of its settings and steps. */
export class Run {
  readonly cluster: Cluster;
  readonly clients: readonly Client[];
  readonly log = new Log();
  readonly steps: Taken[] = [];
  readonly workload: Workload;
  readonly #faults: Faults;
  readonly #history: History;
  #sizes: Sizes;
  #busyUntilMs = 0;
  /** When the run first became idle after the last step. */
  #settledAtMs: number | undefined = 0;
  /** An unexpected error from a client operation, which indicates a bug. */
  #bug: unknown;

  private constructor(cluster: Cluster) {
    const { machines, rng, settings, time, traffic } = cluster;
    this.cluster = cluster;
    this.#sizes = { r: settings.r, w: settings.w };
    this.#faults = new Faults(cluster);
    this.#history = new History(() => this.nowMs);
    const modules = {
      cluster,
      history: this.#history,
      names: new Names(),
      sizes: () => this.#sizes,
      onDone: (op: ClientOp) => this.#assess(op),
    };
    this.clients = machines.map((machine, i) => new Client(i + 1, machine, modules));
    const mayContinue = (): boolean => this.#history.ops.length < OPS_MAX;
    this.workload = new Workload(this.clients, { mayContinue, rng: rng.fork("crowd"), time });
    for (const machine of machines)
      machine.onRepaired = (repaired) => this.log.note(this.nowMs, "", { repaired });
    traffic.onSent = ({ from, to, summary }) =>
      this.log.trace(this.nowMs, `${from} ${to} ${JSON.stringify(summary)}`);
  }

  static async open(settings: Settings, drain: Drain): Promise<Run> {
    return new Run(await Cluster.open(settings, drain));
  }

  /** The time since the run started. */
  get nowMs(): number {
    return this.cluster.nowMs;
  }

  get sizes(): Sizes {
    return this.#sizes;
  }

  get ops(): readonly ClientOp[] {
    return this.#history.ops;
  }

  /** The repairs after this time. */
  repairsSince(ms: number): readonly Repaired[] {
    return this.log.entries.flatMap(({ atMs, repaired }) => (atMs > ms ? (repaired ?? []) : []));
  }

  get isFull(): boolean {
    return this.steps.length >= STEPS_MAX || this.nowMs >= RUN_MS_MAX;
  }

  /** Whether there is visible activity, or will be soon. */
  get isBusy(): boolean {
    if (this.workload.isRunning || this.clients.some(({ doing }) => doing !== undefined))
      return true;
    if (this.cluster.flights.length > 0) return true;
    const sinceMs = this.nowMs - (this.steps.at(-1)?.atMs ?? 0);
    return sinceMs < SETTLING_MS_MAX && !this.cluster.isStable;
  }

  /** How long the run has been idle; undefined if it is busy. */
  get idleMs(): number | undefined {
    return this.isBusy ? undefined : this.nowMs - this.#busyUntilMs;
  }

  /** How long ago the last step was completed, even if background repair has run since; undefined if the run is busy. */
  get waitedMs(): number | undefined {
    return this.isBusy ? undefined : this.nowMs - (this.#settledAtMs ?? this.nowMs);
  }

  /** Takes a step now. Does nothing once the run is full. */
  async take(step: Step): Promise<void> {
    if (this.isFull) return;
    this.steps.push({ atMs: this.nowMs, step, waitedMs: this.waitedMs });
    this.#settledAtMs = undefined;
    this.log.trace(this.nowMs, JSON.stringify(step));
    const text = this.#do(step);
    if (text !== undefined) this.log.note(this.nowMs, text);
    await this.advance(0);
  }

  /**
   * Advances virtual time by whole milliseconds.
   *
   * @throws any unexpected error from a client operation
   */
  async advance(ms: number): Promise<void> {
    await this.cluster.time.advance(Math.min(ms, Math.max(0, RUN_MS_MAX - this.nowMs)));
    if (this.isBusy) this.#busyUntilMs = this.nowMs;
    else this.#settledAtMs ??= this.nowMs;
    if (this.#bug !== undefined) throw this.#bug;
  }

  #do(step: Step): string | undefined {
    switch (step.kind) {
      case "read":
      case "write":
        this.#client(step.node)
          .do(step.kind)
          .catch((error: unknown) => {
            this.#bug = error;
          });
        return undefined;
      case "cut":
      case "join": {
        const [a, b] = step.nodes;
        return this.#faults.toLink(step.kind, [this.#machine(a), this.#machine(b)]);
      }
      case "clock":
        return this.#faults.setClock(this.#machine(step.node), step.aheadMs);
      case "sizes":
        this.#sizes = { r: step.r, w: step.w };
        return `Clients now use R = ${step.r} and W = ${step.w}`;
      case "crowd":
        if (step.isRunning) this.workload.run();
        else this.workload.stop();
        return step.isRunning ? "Random workload started" : "Random workload stopped";
      case "pause":
      case "resume":
      case "kill":
      case "start":
      case "break":
        return this.#faults.toNode(step.kind, this.#machine(step.node));
    }
  }

  #assess(op: ClientOp): void {
    const { error, kind, node, values } = op;
    this.log.trace(this.nowMs, [node, kind, error?.code, ...values].join(" "));
    const verdict = assess(op, this.#history, this.#sceneOf(op));
    this.log.note(this.nowMs, logLineOf(op), { verdict });
  }

  #sceneOf({ client, operation }: ClientOp): Scene {
    const { cluster } = this;
    const machine = this.#machine(client);
    return {
      settings: cluster.settings,
      held: storedNow(cluster),
      disks: cluster.replicas.map(diskOf),
      lostDisks: this.#faults.lostDisks,
      reachable: cluster.replicas
        .filter((it) => it.state === "serving" && !cluster.isCut(it, machine))
        .map(({ id }) => id),
      repairs: this.repairsSince(operation.call),
      writeOf: (value) => this.ops.find((it) => it.kind === "write" && it.values[0] === value),
    };
  }

  #machine(number: number): PlayingMachine {
    const machine = this.cluster.machines[number - 1];
    assert(machine !== undefined, `there is a node n${number}`);
    return machine;
  }

  #client(number: number): Client {
    const client = this.clients[number - 1];
    assert(client !== undefined, `there is a client of n${number}`);
    return client;
  }
}

function diskOf({ id, everStored }: PlayingMachine): Disk {
  return { node: id, values: [...everStored] };
}

function logLineOf({ error, kind, node, values }: ClientOp): string {
  const what = named(values);
  if (kind === "read") return `${node}: ${error === undefined ? `read ${what}` : "read failed"}`;
  if (error === undefined) return `${node}: wrote ${what}`;
  return `${node}: ${error.outcome === "unknown" ? "may have written" : "failed to write"} ${what}`;
}

/** Injects faults into nodes and links. Each action returns a line for the event log. */
class Faults {
  readonly lostDisks: Disk[] = [];
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  toNode(action: NodeAction, machine: PlayingMachine): string {
    const { id } = machine;
    switch (action) {
      case "pause":
        machine.pause();
        return `${id} is paused`;
      case "resume":
        machine.resume();
        return `${id} resumes`;
      case "kill":
        this.#cluster.kill(machine);
        return `${id} is killed`;
      case "start":
        machine.start();
        return `${id} starts`;
      case "break":
        this.lostDisks.push(diskOf(machine));
        this.#cluster.kill(machine);
        machine.loseDisk();
        return `The disk of ${id} fails and is replaced with an empty one`;
    }
  }

  toLink(action: LinkAction, [a, b]: readonly [PlayingMachine, PlayingMachine]): string {
    if (action === "cut") this.#cluster.cut(a, b);
    else this.#cluster.join(a, b);
    return `The link between ${a.id} and ${b.id} is ${action === "cut" ? "down" : "restored"}`;
  }

  setClock(machine: PlayingMachine, aheadMs: number): string {
    machine.wallOffsetMs = aheadMs;
    const seconds = Math.abs(aheadMs) / 1_000;
    if (aheadMs === 0) return `The clock of ${machine.id} is correct`;
    return `The clock of ${machine.id} is ${seconds} s ${aheadMs > 0 ? "ahead" : "behind"}`;
  }
}
