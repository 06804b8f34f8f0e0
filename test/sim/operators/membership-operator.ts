import { KvError } from "../../../src/core/errors.ts";
import type { ClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import { changeJson, type ConfigChange } from "../../../src/core/layout/config-change.ts";
import { CHANGE_MS_MAX } from "../../../src/node/cluster/config/config-changes.ts";
import type { ServedNode } from "../../../src/ports/served-node.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { mayLoseADisk } from "../nemesis/nemesis.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";
import { any, generateMembershipChange, joinCandidates, withoutDead } from "./moves.ts";

/**
 * Longest time between two changes that the operator requests. Some deliberately come too early.
 */
const CHANGE_EVERY_MS = 2_000;
/**
 * The same for runs with tombstone GC, where a scrub pass must complete between two
 * changes.
 */
const CHANGE_WITH_GC_EVERY_MS = 12_000;
/** The same until the first change of a run with batches, whose faults begin only then. */
const FIRST_CHANGE_MS = 500;
/** The faults begin at this time even if no change has been accepted. */
const FAULTLESS_MS_MAX = 5_000;
const POLL_MS = 1_000;
/** The response timeout, needed because the node may have crashed. */
const RESPONSE_MS_MAX = 10_000;
/**
 * A change whose response is lost or whose outcome is unknown may still take effect for this long.
 */
const LATE_MS_MAX = CHANGE_MS_MAX + 1_000;
const STEADY_MS_MAX = 120_000;
/**
 * The probability that a machine fails permanently instead of a change being made, if that is
 * allowed.
 */
const BROKEN_SHARE = 0.4;
/**
 * The probability, per check, that a failed machine that has been removed comes back with its old
 * disk.
 */
const REPAIRED_SHARE = 0.3;

/** An operator who keeps adding and removing nodes during faults. */
export class MembershipOperator {
  readonly #world: World;
  readonly #rng: SeededRng;
  #over = false;
  #waitsUntil = 0;
  #mayChangeUntil = 0;
  /** The nodes that drive a change by majority vote, which ends with their response or their process. */
  readonly #drivers = new Set<{ readonly node: ServedNode }>();
  /** The newest configuration at the last time that any node was serving. */
  #seen: ClusterConfig;

  constructor(world: World) {
    this.#world = world;
    this.#rng = world.rng.fork("members");
    this.#seen = world.now.clusterConfig;
    if (world.scenario.joiners === undefined) return;
    this.#next();
    this.#look();
  }

  /** Stops making changes, and brings back the machines that were considered dead. */
  stop(): void {
    this.#over = true;
    for (const machine of this.#world.machines) machine.repair();
  }

  /** Waits for the last change to complete. */
  async end(): Promise<void> {
    const { scenario, time } = this.#world;
    if (scenario.joiners === undefined) return;
    await time.runUntil(() => this.#isSteady, { withinMs: STEADY_MS_MAX });
  }

  get #isSteady(): boolean {
    const { machines, now, time } = this.#world;
    const { clusterConfig, members } = now;
    return (
      time.now() >= this.#mayChangeUntil &&
      ![...this.#drivers].some(({ node }) => machines.some((it) => it.node === node)) &&
      clusterConfig.layout.transfer === undefined &&
      members.every(
        ({ node }) =>
          node?.clusterConfig.version === clusterConfig.version &&
          node.memberStatus?.isTransferring !== true,
      )
    );
  }

  get #holdsFaultsBack(): boolean {
    return this.#world.scenario.batches !== undefined && this.#world.areFaultsSuspended;
  }

  #releaseFaults(): void {
    if (this.#holdsFaultsBack) this.#world.areFaultsSuspended = false;
  }

  #next(): void {
    const usualMs =
      this.#world.scenario.forgets === true ? CHANGE_WITH_GC_EVERY_MS : CHANGE_EVERY_MS;
    const everyMs = this.#holdsFaultsBack ? FIRST_CHANGE_MS : usualMs;
    this.#world.time.after(everyMs * this.#rng.fraction(), () => {
      if (this.#over) return;
      if (this.#world.time.now() > FAULTLESS_MS_MAX) this.#releaseFaults();
      // Wait for the response before the next change: stalled requests would leave no capacity for
      // others.
      if (this.#world.time.now() >= this.#waitsUntil) this.#act();
      this.#next();
    });
  }

  /** A machine whose node has left gets an empty disk, which the node needs to join again, or to go on joining. */
  #look(): void {
    const { machines, now, sometimes, time } = this.#world;
    // While no node is serving, perhaps because all are waiting for the one that left, use the last
    // known configuration.
    if (machines.some((it) => it.isReady)) this.#seen = now.clusterConfig;
    for (const machine of machines) {
      if (this.#seen.layout.isFullMember(machine.id)) continue;
      if (machine.isBroken) {
        if (this.#rng.fraction() >= REPAIRED_SHARE) continue;
        sometimes.note("a node that was removed as dead came back");
        machine.repair();
      } else if (machine.hasLeft || machine.wasBroken) {
        sometimes.note("a node left");
        machine.replaceDisk();
      }
    }
    if (this.#over) this.#correctPeerLists();
    time.after(POLL_MS, () => this.#look());
  }

  /**
   * A wiped founder restarts with the founders' peer list. If that names no member that can tell it the configuration,
   * it needs a new data directory and a current list, as `kv status` advises. This waits until the faults have ended,
   * so that the checkers see what such a node does meanwhile. Any other stale list must work unaided.
   */
  #correctPeerLists(): void {
    const { now, time, trace } = this.#world;
    const informed = now.members.filter((it) => !it.knowsOnlyPeerList);
    if (!informed.some((it) => it.isServing)) return;
    for (const machine of now.members.filter((it) => it.knowsOnlyPeerList)) {
      const peers = this.#world.initialConfigOf(machine).layout.others(machine.id);
      if (informed.some(({ id }) => peers.includes(id))) continue;
      trace.note(time.now(), `peer list of ${machine.id} corrected`);
      machine.replaceDisk();
    }
  }

  #act(): void {
    const { machines, now, sometimes } = this.#world;
    const broken = now.members.filter((it) => it.isBroken);
    if (broken.length > 0)
      return this.#requestChange(
        withoutDead(
          this.#world,
          broken.map(({ id }) => id),
        ),
      );
    const isDue = now.clusterConfig.voters !== undefined && this.#rng.fraction() < BROKEN_SHARE;
    if (!isDue || this.#holdsFaultsBack || !this.#mayBreak)
      return this.#requestChange(generateMembershipChange(this.#world, this.#rng));
    sometimes.note("a machine failed permanently");
    any(
      this.#rng,
      machines.filter((it) => now.members.includes(it)),
    )?.breakDown();
  }

  /**
   * The other machines must be able to store everything, and no other data may be lost meanwhile.
   */
  get #mayBreak(): boolean {
    const { areFaultsSuspended, machines, now, scenario } = this.#world;
    // Their buckets cannot be created until every member has confirmed the first finalisation.
    if (areFaultsSuspended && scenario.coordination?.kind === "transactions") return false;
    const others = now.members.length - 1 + joinCandidates(now.members, machines).length;
    const most = Math.max(...[...now.clusterConfig.buckets.values()].map(({ n }) => n));
    return (
      now.clusterConfig.layout.transfer === undefined && others >= most && mayLoseADisk(this.#world)
    );
  }

  #requestChange(change: ConfigChange | undefined): void {
    const { now, scenario, sometimes, trace, time } = this.#world;
    const target = any(this.#rng, this.#ready(now.members))?.node;
    if (target === undefined || change === undefined) return;
    trace.note(time.now(), `members ${JSON.stringify(changeJson(change))}`);
    this.#waitsUntil = time.now() + RESPONSE_MS_MAX;
    const before = this.#mayChangeUntil;
    const driver = { node: target };
    // Runs with batches must be short, so they wait out the time limit only if another node may drive the change.
    if (scenario.batches !== undefined && target.clusterConfig.voters !== undefined) {
      this.#drivers.add(driver);
    } else this.#mayChangeUntil = time.now() + LATE_MS_MAX;
    void target
      .change(change)
      .finally(() => {
        this.#waitsUntil = 0;
        this.#drivers.delete(driver);
      })
      .then(
        () => {
          this.#mayChangeUntil = before;
          this.#releaseFaults();
          for (const state of statesOf(change)) sometimes.note(state);
        },
        (error: unknown) => {
          if (!(error instanceof KvError)) return void this.#world.bugs.push(error);
          if (error.outcome !== "unknown") this.#mayChangeUntil = before;
          sometimes.note(`members ${error.code}`);
        },
      );
  }

  #ready(members: readonly SupervisedMachine[]): readonly SupervisedMachine[] {
    return members.filter((it) => it.isReady);
  }
}

/** The states of interest that this change counts towards. */
function statesOf(change: ConfigChange): readonly string[] {
  if (change.kind === "take-back") return ["a membership change was cancelled"];
  if (change.kind !== "plan") return ["the members changed"];
  const { dead, adjust, sizes, join, leave } = change;
  return [
    "the members changed",
    ...(dead.length > 0 ? ["a dead member was removed"] : []),
    ...(adjust.length > 0 ? ["a member's zone or weight changed"] : []),
    ...(sizes.size > 0 ? ["a bucket got another N"] : []),
    ...(join.length + leave.length > 1 ? ["several members changed at once"] : []),
  ];
}
