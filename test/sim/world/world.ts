import { Evidence } from "../../../src/test-bench/checker/evidence.ts";
import type { Operation } from "../../../src/test-bench/checker/history.ts";
import { Sometimes } from "../../support/checkers/sometimes.ts";
import type { BucketProperties } from "../../../src/core/buckets/bucket.ts";
import { parseNodeId, type NodeId } from "../../../src/core/ids.ts";
import { decodeRequest } from "../../../src/core/messages/request.ts";
import type { ClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import {
  bucketOfRecordKey,
  partitionOfRecordKey,
  type RecordKey,
} from "../../../src/core/record-key.ts";
import type { BuggifyPoint } from "../../../src/ports/buggify.ts";
import { clusterConfigOf } from "../../../src/simulation/founders.ts";
import {
  InProcessNetwork,
  type Message,
} from "../../../src/simulation/adapters/in-process-network.ts";
import type { DiskWork, SimulatedDisk } from "../../../src/simulation/adapters/simulated-disk.ts";
import { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { VirtualTime } from "../../../src/simulation/adapters/virtual-clock.ts";
import { Etags } from "../../../src/test-bench/workload/etags.ts";
import { CollectedVersions } from "../../support/virtual/garbage-collected.ts";
import { InferredLeases } from "./inferred-leases.ts";
import { SeenConfigs } from "./seen-configs.ts";
import { SupervisedMachine } from "./supervised-machine.ts";
import { FORGET_AFTER_MS } from "../scenario/coordination-scenario.ts";
import type { FaultKind } from "../scenario/fault-kinds.ts";
import { isStrong, type Scenario } from "../scenario/scenario.ts";
import { GroupStates } from "../states/group-states.ts";
import type { Trace } from "./trace.ts";
import type { Program } from "../../../src/simulation/machine.ts";
import { Turns } from "../../../src/testing/seeded/turns.ts";
import { Programs } from "./programs.ts";

/** What a correct wall clock shows at instant 0. */
export const WALL_MS = 1_700_000_000_000;
const LATENCY_MEAN_MS = 0.5;
const OUTLIER_MS = 80;
const OUTLIER_SHARE = 0.01;
const LOSS_SHARE = 0.02;
const DUPLICATION_SHARE = 0.03;
const BUGGIFY_SHARE = 0.02;
const RESTART_MS_MAX = 500;
const DISK_MS = 0.1;
/** No client of the workload asks for a longer timeout. The repair of lost records waits this long. */
const REQUEST_MS_MAX = 2_000;
/** The same where members change: each stage of a change waits for all earlier requests to end. */
const SHORT_REQUEST_MS_MAX = 500;

/** For runs with anti-entropy: frequent passes, and no pause between keys. */
const ANTI_ENTROPY_KEYS = 1_000_000;
const ANTI_ENTROPY_EVERY_MS = 10_000;
const FAST_GC = { antiEntropyEveryMs: 300, forgetAfterMs: 500 };

/** Separates consecutive client events that occur at the same virtual time. */
const INSTANT_MS = 1e-6;

/** The simulated world of one run: time, network, machines, and the trace of what happened. */
export class World {
  #instant = 0;
  readonly scenario: Scenario;
  readonly rng: SeededRng;
  readonly time: VirtualTime;
  readonly network = new InProcessNetwork();
  /** The configuration of the initial members. */
  readonly clusterConfig: ClusterConfig;
  readonly machines: readonly SupervisedMachine[];
  /** The coordinator-only machines. */
  readonly coordinators: readonly SupervisedMachine[];
  readonly trace: Trace;
  readonly programs: Programs;
  readonly sometimes = new Sometimes();
  /** Client operations, in order of completion. */
  readonly operations: Operation[] = [];
  /** Findings that a history cannot show: operations that waited or failed without a reason. */
  readonly liveness = new Evidence("liveness");
  /** Extra delay of one direction, `from to` → ms. */
  readonly slowLinks = new Map<string, number>();
  readonly slowDisks = new Map<SupervisedMachine, number>();
  /** undefined if only the nodes themselves change the configuration. */
  readonly seenConfigs: SeenConfigs | undefined;
  /** Only `strong` buckets have leases. */
  readonly inferredLeases: InferredLeases | undefined;
  readonly etags = new Etags();
  readonly collectedVersions = new CollectedVersions();
  /** Keys whose causal context is full. */
  readonly crowdedKeys = new Set<string>();
  /** The storage keys of the records and separate values that bit rot has changed. */
  readonly bitRot: { readonly member: NodeId; readonly key: Uint8Array }[] = [];
  /** The configuration as if all machines were initial members. */
  readonly #all: ClusterConfig;
  readonly #groupStates = new GroupStates(this.sometimes);
  readonly #networkRng: SeededRng;
  readonly #buggifyRng: SeededRng;
  readonly #diskRng: SeededRng;
  disksSwapped = false;
  diskRolledBack = false;
  /** The disks that are not mounted at present. */
  readonly absentDisks = new Map<SupervisedMachine, SimulatedDisk>();
  wereDisksAbsent = false;
  /** Errors that no operating fault explains, only a bug. */
  readonly bugs: unknown[] = [];
  /**
   * No new fault begins meanwhile, so that tombstone collection can advance. Runs with batches and joiners start like
   * this, so that their first membership change is always accepted.
   */
  areFaultsSuspended: boolean;
  #faultsOn = true;
  #commonClockErrorMs = 0;

  constructor(
    scenario: Scenario,
    { trace, former }: { trace: Trace; former?: Program | undefined },
  ) {
    this.scenario = scenario;
    this.trace = trace;
    this.areFaultsSuspended = scenario.batches !== undefined && scenario.joiners !== undefined;
    this.rng = new SeededRng(scenario.seed);
    this.#networkRng = this.rng.fork("network");
    this.#buggifyRng = this.rng.fork("buggify");
    this.#diskRng = this.rng.fork("disk");
    this.programs = new Programs(this, former);
    const { changesBuckets, joiners, upgrade } = scenario;
    const isWatched = changesBuckets === true || joiners !== undefined || upgrade !== undefined;
    this.seenConfigs = isWatched ? new SeenConfigs() : undefined;
    this.inferredLeases = isStrong(scenario) ? new InferredLeases() : undefined;
    const onQuiescent = (): void => this.seenConfigs?.observe(this.machines, this.time.now());
    this.time = new VirtualTime({ drain: new Turns().drain, onQuiescent, wallMs: WALL_MS });
    const count = scenario.nodes + (scenario.joiners ?? 0);
    const ids = Array.from({ length: count }, (_, i) => parseNodeId(`n${i + 1}`));
    const { n, r, w, recordCacheBytes, clockOffsetMaxMs, heartbeatEveryMs } = scenario;
    const options = {
      requestTimeoutMaxMs: scenario.joiners === undefined ? REQUEST_MS_MAX : SHORT_REQUEST_MS_MAX,
      recordCacheBytes,
      clockOffsetMaxMs,
      heartbeatEveryMs,
      antiEntropyKeysPerSecond: scenario.antiEntropy === true ? ANTI_ENTROPY_KEYS : 0,
      antiEntropyEveryMs: ANTI_ENTROPY_EVERY_MS,
      forgetAfterMs: 0,
      ...(scenario.forgets === true && FAST_GC),
      ...(scenario.forgets === true && scenario.coordination && { forgetAfterMs: FORGET_AFTER_MS }),
      ...(upgrade && { finaliseAfterMs: upgrade.finaliseAfterMs }),
      ...scenario.knobs,
    };
    for (const knob of Object.keys(scenario.knobs ?? {})) this.sometimes.note(`knob ${knob}`);
    this.clusterConfig = clusterConfigOf(ids.slice(0, scenario.nodes), {
      n,
      r,
      w,
      ...bucketOf(scenario),
    });
    this.#all = scenario.joiners === undefined ? this.clusterConfig : clusterConfigOf(ids);
    this.network.deliveryPolicy = (message) => this.#deliveryDelays(message);
    const stateless = Array.from({ length: scenario.coordinators ?? 0 }, (_, i) =>
      parseNodeId(`c${i + 1}`),
    );
    const machineOf = (id: NodeId): SupervisedMachine =>
      new SupervisedMachine({ ...options, id }, this);
    this.coordinators = stateless.map(machineOf);
    this.machines = [...ids.map(machineOf), ...this.coordinators];
  }

  /**
   * The initial configuration of a machine with an empty disk. A joining or rejoining machine knows
   * all others by name.
   */
  initialConfigOf({ id, isCoordinator, joinsAgain }: SupervisedMachine): ClusterConfig {
    if (isCoordinator) return this.#peerList;
    const isFounder = this.clusterConfig.layout.members.some((member) => member.id === id);
    return isFounder && !joinsAgain ? this.clusterConfig : this.#all;
  }

  /** The peer list that an operator would write from the current members. */
  get #peerList(): ClusterConfig {
    const { layout } = this.now.clusterConfig;
    const haveChanged = layout.epoch.number > this.clusterConfig.layout.epoch.number;
    return haveChanged ? clusterConfigOf(layout.members.map(({ id }) => id)) : this.clusterConfig;
  }

  /**
   * The time of a client's call or response. No two are equal, so successive events never count as
   * concurrent.
   */
  instant(): number {
    this.#instant = Math.max(this.time.now(), this.#instant + INSTANT_MS);
    return this.#instant;
  }

  /**
   * The newest configuration that any node uses, and its members that have not been declared dead.
   */
  get now(): {
    readonly clusterConfig: ClusterConfig;
    readonly members: readonly SupervisedMachine[];
  } {
    const documents = this.machines.map((machine) => machine.clusterConfig ?? this.clusterConfig);
    const clusterConfig = documents.reduce((a, b) => (b.version > a.version ? b : a));
    const { layout } = clusterConfig;
    const ids = layout.members.map(({ id }) => id).filter((id) => !layout.isDead(id));
    return { clusterConfig, members: this.machines.filter(({ id }) => ids.includes(id)) };
  }

  /**
   * The machines that must serve clients after recovery. A cluster admits coordinator-only nodes
   * only once it is finalised.
   */
  get serving(): readonly SupervisedMachine[] {
    const { clusterConfig, members } = this.now;
    return clusterConfig.finalisation === undefined ? members : [...members, ...this.coordinators];
  }

  /** The replicas of a key in the newest configuration. */
  replicasOf(key: RecordKey): readonly NodeId[] {
    const { buckets, layout } = this.now.clusterConfig;
    const bucket = buckets.get(bucketOfRecordKey(key));
    return bucket === undefined ? [] : layout.replicaSet(partitionOfRecordKey(key), bucket).list;
  }

  /** The largest skew between any two wall clocks since the run began. */
  get clockSpreadMs(): number {
    const ranges = this.machines.map((machine) => machine.wallOffsets);
    return (
      Math.max(...ranges.map(({ greatest }) => greatest)) -
      Math.min(...ranges.map(({ least }) => least))
    );
  }

  has(fault: FaultKind): boolean {
    return this.#faultsOn && !this.areFaultsSuspended && this.scenario.faults.includes(fault);
  }

  /** The error that all wall clocks share, on top of their own. */
  get commonClockErrorMs(): number {
    return this.#commonClockErrorMs;
  }

  set commonClockErrorMs(errorMs: number) {
    for (const it of this.machines) it.wallOffsetMs += errorMs - this.#commonClockErrorMs;
    this.#commonClockErrorMs = errorMs;
  }

  /** Stops new faults. Existing faults remain until they are repaired. */
  endFaults(): void {
    this.#faultsOn = false;
    this.commonClockErrorMs = 0;
    this.slowLinks.clear();
    this.slowDisks.clear();
  }

  /** Resolves when the disk has done the work; never, if the process dies first. */
  diskWork(machine: SupervisedMachine, work: DiskWork): Promise<void> {
    const extraMs = work === "sync" ? (this.slowDisks.get(machine) ?? 0) : 0;
    const ms = DISK_MS * (0.5 + this.#diskRng.fraction()) + extraMs;
    return new Promise((resolve) => {
      machine.clock.after(ms, resolve);
    });
  }

  /** A pause outside the cluster, e.g. of a client. */
  pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.time.after(ms, resolve);
    });
  }

  restartLater(machine: SupervisedMachine): void {
    this.time.after(1 + this.#networkRng.fraction() * RESTART_MS_MAX, () => machine.start());
  }

  /** Whether production code is to take its rare path here. */
  buggify(node: string, point: BuggifyPoint): boolean {
    if (!this.scenario.buggify || !this.#faultsOn) return false;
    const share =
      point === "write-reaches-one-replica" ? this.scenario.partialWriteShare : undefined;
    const taken = this.#buggifyRng.fraction() < (share ?? BUGGIFY_SHARE);
    if (taken) {
      this.sometimes.note(`buggify ${point}`);
      this.trace.note(this.time.now(), `buggify ${node} ${point}`);
    }
    return taken;
  }

  #deliveryDelays(message: Message): readonly number[] {
    const rng = this.#networkRng;
    const delays: number[] = [];
    const doubled = this.has("duplication") && rng.fraction() < DUPLICATION_SHARE;
    const copies = doubled && isRepeatable(message) ? 2 : 1;
    for (let copy = 0; copy < copies; copy++) {
      if (this.has("loss") && rng.fraction() < LOSS_SHARE) continue;
      const slowMs = this.slowLinks.get(`${message.from} ${message.to}`) ?? 0;
      const outlier = this.has("outliers") && rng.fraction() < OUTLIER_SHARE;
      delays.push(
        -Math.log(1 - rng.fraction()) * LATENCY_MEAN_MS +
          (outlier ? rng.fraction() * OUTLIER_MS : 0) +
          slowMs,
      );
    }
    if (delays.length === 0) this.sometimes.note("a message was lost");
    if (this.scenario.batches !== undefined) this.#groupStates.note(message, this.machines);
    this.trace.message(this.time.now(), message, delays);
    return delays;
  }
}

/**
 * Whether the simulated network may deliver this message twice. A real connection never does, but
 * duplicates of most messages are harmless, so the simulator sends them anyway. A duplicate write
 * is not harmless: it may be applied after the first copy was rejected and the client got
 * `not-applied`. Nor is a proposal that was accepted, then superseded, and rejected the second
 * time.
 */
function isRepeatable({ leg, request }: Message): boolean {
  if (leg !== "request") return true;
  const { kind } = decodeRequest(request).request;
  if (kind.startsWith("forward")) return false;
  return !["write", "write-many", "accept", "vote-many"].includes(kind);
}

function bucketOf(scenario: Scenario): Partial<BucketProperties> {
  const { siblings, readRepair = "blocking" } = scenario;
  if (isStrong(scenario)) return { mode: "strong" };
  if (siblings === undefined) return { readRepair };
  const { blindWrites, siblingsMax } = siblings;
  return { mode: "siblings", readRepair, blindWrites, siblingsMax };
}
