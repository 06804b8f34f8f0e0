import { majority } from "../../../src/core/buckets/bucket.ts";
import type { BlindWrites, Mode, ReadRepair } from "../../../src/core/buckets/bucket.ts";
import type { SeededRng } from "../../../src/testing/seeded-rng.ts";
import { drawFaults, drawFaultShare } from "./fault-kinds.ts";
import type { FaultKind } from "./fault-kinds.ts";
import { drawKnobs } from "./knobs.ts";
import type { Knobs } from "./knobs.ts";
import { drawUpgrade } from "./upgrade-scenario.ts";
import type { UpgradeScenario } from "./upgrade-scenario.ts";
import { drawWorkload, isWantedOnly, withWorkload } from "./workload-kind.ts";
import type { WantedWorkload, WorkloadKind } from "./workload-kind.ts";

const DAY_MS = 86_400_000;

/**
 * For a run on a bucket that keeps siblings. The shares are of its writes; the other writes repeat the last context.
 */
export interface SiblingsScenario {
  readonly blindWrites: BlindWrites;
  readonly siblingsMax: number;
  /** Come with the context of a get just before. */
  readonly freshShare: number;
  /** Come without a context. */
  readonly blindShare: number;
  /** Come with a context that was superseded long ago. */
  readonly staleShare: number;
  /** Come with a context of another key, against the rules. */
  readonly foreignShare: number;
}

/** For a run on a strong bucket. The shares are of its writes; the other writes take place whatever the key holds. */
export interface StrongScenario {
  /** On condition that the key still holds what a get just before has shown. */
  readonly freshShare: number;
  /** On condition that the key holds the last version that the client knows of. */
  readonly lastShare: number;
  /** On condition that the key holds some version that the client has known. */
  readonly staleShare: number;
  /** On condition that the key is absent. */
  readonly createShare: number;
  /**
   * The bucket is lww, and clients imitate conditions: they read, compare, and write, whatever was written in between.
   */
  readonly byReading?: true;
}

/** All that a run depends on: the same scenario gives the same run, event by event. */
export interface Scenario {
  readonly seed: string;
  readonly nodes: number;
  /** Further machines. They and the others join and leave all the time; undefined: the members stay the same. */
  readonly joiners?: number | undefined;
  /** Machines whose nodes coordinate only, and come and go; undefined: none. */
  readonly coordinators?: number | undefined;
  /** N of the bucket changes as well, and requests leave R and W to the bucket: those that are given here are its first. */
  readonly changesN?: boolean | undefined;
  /** Somebody changes the buckets all the time, the one that clients use among them. */
  readonly changesBuckets?: boolean | undefined;
  /** Changes include `readRepair`, so a read may show an unacknowledged write, and a later one the state before it. */
  readonly changesReadRepair?: boolean | undefined;
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly keys: number;
  readonly clients: number;
  /** Client operations in all. */
  readonly operations: number;
  /** Longest pause of a client between two operations. */
  readonly thinkMsMax: number;
  readonly faults: readonly FaultKind[];
  /** Mean time between two faults of the schedule. */
  readonly faultEveryMs: number;
  /** Share of the faults with which, or soon after which, another one strikes; undefined: none. */
  readonly pairShare?: number | undefined;
  /** Share of operations with r or w below the bucket's: what is promised for them is less. */
  readonly weakShare: number;
  /** Share of writes that do not ask for fsync. */
  readonly asyncShare: number;
  /** Share of deletes among the writes. */
  readonly deleteShare: number;
  /** Of writes whose outcome is unknown, the share that is attempted again. */
  readonly retryShare: number;
  /** Of acknowledged writes, the share that is attempted again, as by a proxy that lost the answer. */
  readonly repeatShare: number;
  /** Share of writes whose id is used again with other content, against the rules. */
  readonly reuseShare: number;
  /** Share of puts whose version expires after a few seconds. */
  readonly ttlShare: number;
  /**
   * How far a wall clock may be off before its node refuses to coordinate. A day stops no node, so the run shows what
   * wrong clocks can break; a smaller value tests the guard itself.
   */
  readonly clockOffsetMaxMs: number;
  /** With long intervals most events come from the clients. */
  readonly heartbeatEveryMs: number;
  readonly buggify: boolean;
  /** Nothing goes wrong but one node at a time, and all others have to serve their clients. */
  readonly loneFaults?: boolean | undefined;
  /** The machines change between two releases; undefined: all run the present one. */
  readonly upgrade?: UpgradeScenario | undefined;
  /** Options of the nodes that have small values, see {@link drawKnobs}; undefined: none. */
  readonly knobs?: Knobs | undefined;
  /** Replicas are compared all the time, and must be alike in the end before any client reads. */
  readonly antiEntropy?: boolean | undefined;
  /** Deletes and expired values are dropped after a short while, again and again. Needs `antiEntropy`. */
  readonly forgets?: boolean | undefined;
  /** Some keep a copy of the bucket by what is told to have changed. */
  readonly follows?: boolean | undefined;
  /** Memory for recently used records; a cache hides what happens to the disk. */
  readonly recordCacheBytes: number;
  /** Every record stands apart from its outline, as small as it is. */
  readonly valuesApart?: boolean | undefined;
  /** undefined: a register. */
  readonly workload?: WorkloadKind | undefined;
  /** Each set is a single value that is read, changed and written, even in an lww bucket. */
  readonly setsInOneValue?: boolean | undefined;
  /** Clients carry a session token, and ask as few replicas as they like. */
  readonly sessionTokens?: boolean | undefined;
  /** undefined: a read waits for its repair. */
  readonly readRepair?: ReadRepair | undefined;
  /** undefined: the bucket keeps one version. */
  readonly siblings?: SiblingsScenario | undefined;
  /** undefined: writes are not conditional, and the bucket is not strong. */
  readonly strong?: StrongScenario | undefined;
}

/** Share of all runs. */
const SIBLINGS_SHARE = 1 / 3;
/** Share of all runs too. Drawn first, so a strong bucket is never one that keeps siblings. */
const STRONG_SHARE = 1 / 5;
/** In the other runs replicas differ until a client reads, and reads have to cope with that. */
const ANTI_ENTROPY_SHARE = 1 / 6;

/** Changes are logged only there, so the other runs show what happens without. */
const FOLLOWS_SHARE = 1 / 5;

/** Not in upgrades: the former release does not know them. */
const COORDINATORS_SHARE = 1 / 8;

/** Values are small here, and would otherwise all stand with their records. */
const VALUES_APART_SHARE = 1 / 2;

/** Of the runs whose workload the seed draws. Together a third of them change members or buckets. */
const MEMBERS_SHARE = 1 / 8;
/** Of those that change members. */
const CHANGES_N_SHARE = 1 / 3;
const BUCKETS_SHARE = 1 / 4;
/** Of those on lww buckets. */
const READ_REPAIR_SHARE = 1 / 4;
/** The same of upgrades: joining nodes run either release, too. */
const UPGRADES_WITH_MEMBERS_SHARE = 1 / 5;
const UPGRADE_SHARE = 1 / 20;
const FORGETTING_SHARE = 1 / 5;

/** Of the runs of sessions on lww buckets. */
const SESSION_TOKENS_SHARE = 1 / 2;
const DISK_LOSSES: readonly FaultKind[] = ["bit-rot", "swap", "wipe", "rollback"];

/** Whether nodes with a wrong clock are to say so in this run. */
export function isGuarded({ clockOffsetMaxMs }: Scenario): boolean {
  return clockOffsetMaxMs < DAY_MS;
}

export function isStrong({ strong }: Scenario): boolean {
  return strong !== undefined && strong.byReading !== true;
}

/**
 * Whether a lost disk can take what a get has shown. If R replicas agree, the get shows what they hold, even if only
 * they have it, and a directory that is copied from N − W + 1 others finds it there for certain only if R ≥ W.
 */
export function mayLoseReads(scenario: Scenario): boolean {
  return scenario.r < scenario.w && losesDisks(scenario);
}

export function losesDisks({ faults }: Scenario): boolean {
  return faults.some((kind) => DISK_LOSSES.includes(kind));
}

/** Whether R and W of the bucket in use change on their own. With N they change so that the same is promised. */
export function changesSizes(scenario: Scenario): boolean {
  return scenario.changesBuckets === true && scenario.changesN !== true && !isStrong(scenario);
}

/** Whether versions may expire that were written without a time to live: the bucket may have one. */
export function hasUsualExpiry({ changesBuckets, ttlShare }: Scenario): boolean {
  return changesBuckets === true && ttlShare > 0;
}

/** What a campaign fixes for every run; each seed draws the rest. */
export interface Wanted {
  readonly mode?: Mode | undefined;
  readonly workload?: WantedWorkload | undefined;
  /** Some runs are upgrades. That takes the project's history, from which the former release is built. */
  readonly upgrades?: boolean | undefined;
}

export function drawScenario(seed: string, rng: SeededRng, wanted: Wanted = {}): Scenario {
  if (wanted.workload === "rests") return withRests(drawPlayed(seed, rng, { mode: wanted.mode }));
  const scenario = drawPlayed(seed, rng, wanted);
  const isUpgrade =
    wanted.workload === "upgrade" ||
    (wanted.upgrades === true &&
      wanted.workload === undefined &&
      rng.fork("is upgrade").fraction() < UPGRADE_SHARE);
  return isUpgrade ? withUpgrade(scenario, rng.fork("upgrade")) : scenario;
}

/** The workload is drawn from a stream of its own, so nothing else that a seed draws depends on it. */
function drawPlayed(seed: string, rng: SeededRng, wanted: Wanted): Scenario {
  const strong = drawStrong(rng.fork("strong"), wanted.mode);
  const scenario =
    strong === undefined
      ? drawRegister(seed, rng, wanted.mode)
      : onStrongBucket(drawRegister(seed, rng, "strong"), strong);
  if (wanted.workload === "lone-faults") return withLoneFaults(scenario);
  const follows = wanted.workload === "followers" || rng.fork("follows").fraction() < FOLLOWS_SHARE;
  const busy = drawBusy(rng, { scenario, strong, wanted });
  const drawn = follows ? withFollowers(busy) : busy;
  const stateless = rng.fork("coordinators");
  const hasCoordinators =
    wanted.workload === "coordinators" ||
    (wanted.workload !== "upgrade" && stateless.fraction() < coordinatorsShare(wanted.workload));
  return hasCoordinators ? { ...drawn, coordinators: 1 + stateless.below(2) } : drawn;
}

/** Clients pause for longer than nodes need to begin a rest. */
function withRests(scenario: Scenario): Scenario {
  return {
    ...scenario,
    clients: Math.min(scenario.clients, 2),
    operations: Math.min(scenario.operations, 60),
    thinkMsMax: 2_000,
    faultEveryMs: 2_000,
    heartbeatEveryMs: 200,
    knobs: { ...scenario.knobs, restAfterMs: 100 },
  };
}

/** Makes the run short enough for many such runs. */
function withFollowers(scenario: Scenario): Scenario {
  const { knobs } = scenario;
  return {
    ...scenario,
    follows: true,
    operations: Math.min(scenario.operations, 400),
    // Who tells everything asks a member at once for each group of partitions that it has a part in.
    knobs: knobs?.peerInFlightMax === undefined ? knobs : { ...knobs, peerInFlightMax: 16 },
  };
}

function drawBusy(
  rng: SeededRng,
  {
    scenario,
    strong,
    wanted,
  }: {
    readonly scenario: Scenario;
    readonly strong: StrongScenario | undefined;
    readonly wanted: Wanted;
  },
): Scenario {
  const drawn = drawWorkload(rng.fork("workload"), scenario);
  const isAboutMembers =
    wanted.workload === "members" || rng.fork("members").fraction() < membersShare(wanted.workload);
  const isAboutBuckets = rng.fork("buckets change").fraction() < bucketsShare(wanted.workload);
  const among = isAboutMembers ? withMembers(scenario, rng.fork("n changes")) : scenario;
  const played = withWorkload(
    isAboutBuckets ? withBuckets(among, rng.fork("read repair")) : among,
    kindOf(wanted.workload) ?? drawn,
  );
  const hasTokens = rng.fork("session tokens").fraction() < SESSION_TOKENS_SHARE;
  const isLww = played.siblings === undefined && strong === undefined;
  const told =
    isLww && hasTokens && played.workload === "sessions" ? withSessionTokens(played) : played;
  const forgets = rng.fork("forgetting").fraction() < forgettingShare(wanted.workload);
  if (!forgets || played.workload === "set") return told;
  if (isLww) return withForgetting(told);
  return played.workload === "register" ? withExpiry(withForgetting(told)) : told;
}

/** More than half of the runs with followers, so that one campaign is about both. */
function coordinatorsShare(workload: WantedWorkload | undefined): number {
  return workload === "followers" ? 0.55 : COORDINATORS_SHARE;
}

function forgettingShare(workload: WantedWorkload | undefined): number {
  if (workload === "forgetting") return 1;
  return workload === "followers" || workload === "coordinators" ? 1 / 2 : FORGETTING_SHARE;
}

function membersShare(workload: WantedWorkload | undefined): number {
  if (workload === "upgrade") return UPGRADES_WITH_MEMBERS_SHARE;
  if (workload === "followers" || workload === "coordinators") return 2 * MEMBERS_SHARE;
  return workload === undefined ? MEMBERS_SHARE : 0;
}

/** Where members change twice as often, buckets change half as often: together in a third of the runs again. */
function bucketsShare(workload: WantedWorkload | undefined): number {
  if (workload === "buckets") return 1;
  if (workload === "followers" || workload === "coordinators") return BUCKETS_SHARE / 2;
  return workload === undefined || workload === "upgrade" ? BUCKETS_SHARE : 0;
}

/** The workload of the clients; undefined: the seed draws it. */
function kindOf(workload: WantedWorkload | undefined): WorkloadKind | undefined {
  if (workload === "forgetting") return "register";
  return workload === undefined || isWantedOnly(workload) ? undefined : workload;
}

/** Makes the run slow enough for some nodes to join and leave, and short enough for many such runs. */
function withMembers(scenario: Scenario, rng: SeededRng): Scenario {
  const changesN = rng.fraction() < CHANGES_N_SHARE;
  return {
    ...scenario,
    ...(changesN && { changesN, weakShare: 0 }),
    joiners: scenario.nodes > 3 ? 1 : 2,
    // A node that left gets an empty disk, and a swap would give that disk to another node.
    faults: scenario.faults.filter((kind) => kind !== "swap"),
    operations: Math.min(scenario.operations, 600),
    thinkMsMax: 300,
    faultEveryMs: 1_000,
    heartbeatEveryMs: 200,
  };
}

/** Makes the run slow enough for some changes, and short enough for many such runs. */
function withBuckets(scenario: Scenario, rng: SeededRng): Scenario {
  const isLww = scenario.siblings === undefined && scenario.strong === undefined;
  const changesReadRepair = isLww && rng.fraction() < READ_REPAIR_SHARE;
  return {
    ...scenario,
    changesBuckets: true,
    ...(changesReadRepair && { changesReadRepair }),
    operations: Math.min(scenario.operations, 800),
    thinkMsMax: Math.max(100, scenario.thinkMsMax),
    heartbeatEveryMs: 200,
  };
}

/** Makes the run slow enough for some nodes to change their release, and short enough for many such runs. */
function withUpgrade(scenario: Scenario, rng: SeededRng): Scenario {
  return {
    ...scenario,
    operations: Math.min(scenario.operations, 400),
    thinkMsMax: 100,
    valuesApart: true,
    coordinators: undefined,
    upgrade: drawUpgrade(rng),
  };
}

/** Every request asks for a majority and has time enough, so it must be answered. */
function withLoneFaults(scenario: Scenario): Scenario {
  const quorum = majority(scenario.n);
  return {
    ...scenario,
    loneFaults: true,
    faults: [],
    buggify: false,
    knobs: undefined,
    r: quorum,
    w: quorum,
    weakShare: 0,
    thinkMsMax: 100,
    heartbeatEveryMs: 200,
  };
}

/** Leaves time between faults to compare all replicas several times. */
function withForgetting(scenario: Scenario): Scenario {
  return {
    ...scenario,
    antiEntropy: true,
    forgets: true,
    faultEveryMs: 2_000,
    thinkMsMax: 100,
    deleteShare: Math.max(0.3, scenario.deleteShare),
    heartbeatEveryMs: 200,
  };
}

/** Only expired values leave siblings and strong buckets, and only those that nobody has replaced in the meantime. */
function withExpiry(scenario: Scenario): Scenario {
  return { ...scenario, keys: 20, ttlShare: 0.5, reuseShare: 0 };
}

/** Drawn from a stream of its own, so that seeds without a strong bucket keep their scenarios. */
function drawStrong(rng: SeededRng, mode: Mode | undefined): StrongScenario | undefined {
  const isDrawn = rng.fraction() < STRONG_SHARE;
  if (mode === undefined ? !isDrawn : mode !== "strong") return undefined;
  const pick = <T>(choices: readonly [T, ...T[]]): T => pickOf(rng, choices);
  return {
    freshShare: pick([0.2, 0.4, 0.6]),
    lastShare: pick([0, 0.1, 0.2]),
    staleShare: pick([0, 0.05]),
    createShare: pick([0.05, 0.15]),
  };
}

/** In a strong bucket majorities decide and every write is synced, so none of that can be chosen. */
function onStrongBucket(scenario: Scenario, strong: StrongScenario): Scenario {
  const quorum = majority(scenario.n);
  return {
    ...scenario,
    strong,
    r: quorum,
    w: quorum,
    weakShare: 0,
    asyncShare: 0,
    // A history knows an expired version by its write id alone, so no id may stand for two contents.
    reuseShare: scenario.ttlShare > 0 ? 0 : scenario.reuseShare,
  };
}

/** One lost disk can take a version that fewer than a quorum acknowledged, and then no session finds it again. */
function withSessionTokens(scenario: Scenario): Scenario {
  return {
    ...scenario,
    sessionTokens: true,
    // Where N changes, clients name no R or W, and the history must not say that they did.
    weakShare: scenario.changesN === true ? 0 : 0.8,
    asyncShare: 0,
    faults: scenario.faults.filter((kind) => !DISK_LOSSES.includes(kind)),
  };
}

/**
 * Swarm testing (Groce et al., ISSTA 2012): each seed draws its own subset of faults, because all of
 * them at once mask each other's bugs, and its own sizes, small ones above all.
 */
function drawRegister(seed: string, rng: SeededRng, mode: Mode | undefined): Scenario {
  const pick = <T>(choices: readonly [T, ...T[]]): T => pickOf(rng, choices);
  const nodes = pick([3, 3, 3, 4, 5]);
  const n = Math.min(nodes, pick([3, 3, 3, 3, 5]));
  const [r, w] = pick<readonly [number, number]>(
    n === 3
      ? [
          [2, 2],
          [2, 2],
          [2, 2],
          [1, 3],
          [3, 1],
        ]
      : [
          [3, 3],
          [2, 4],
          [Math.ceil((n + 1) / 2), Math.ceil((n + 1) / 2)],
        ],
  );
  const faultShare = drawFaultShare(rng);
  return {
    seed,
    nodes,
    n,
    r: Math.min(r, n),
    w: Math.min(w, n),
    keys: pick([1, 2, 3, 5, 20]),
    clients: pick([3, 5, 8, 12]),
    operations: pick([400, 800, 1_000, 1_500]),
    thinkMsMax: pick([0, 5, 20, 100]),
    faults: drawFaults(rng, faultShare),
    faultEveryMs: pick([150, 400, 1_000]),
    pairShare: pickOf(rng.fork("pairs"), [0, 0, 0.2, 0.5]),
    weakShare: pick([0, 0, 0.1, 0.5]),
    asyncShare: pick([0, 0, 0.2]),
    deleteShare: pick([0, 0.1, 0.3]),
    retryShare: pick([0, 0.5, 0.9]),
    repeatShare: pick([0, 0.1, 0.3]),
    reuseShare: pick([0, 0, 0.1]),
    buggify: rng.fraction() < 0.5,
    recordCacheBytes: pick([0, 2_000, 64 * 1024 * 1024]),
    ttlShare: pick([0, 0.2, 0.5]),
    clockOffsetMaxMs: pick([DAY_MS, DAY_MS, 500]),
    heartbeatEveryMs: pick([200, 1_000]),
    knobs: drawKnobs(rng.fork("knobs")),
    ...(rng.fork("anti-entropy").fraction() < ANTI_ENTROPY_SHARE && { antiEntropy: true }),
    ...(rng.fork("values apart").fraction() < VALUES_APART_SHARE && { valuesApart: true }),
    siblings: drawSiblings(rng.fork("siblings"), mode),
  };
}

/** From a stream of its own: what else a seed draws does not depend on the mode. */
function drawSiblings(rng: SeededRng, mode: Mode | undefined): SiblingsScenario | undefined {
  const drawn = rng.fraction() < SIBLINGS_SHARE ? "siblings" : "lww";
  if ((mode ?? drawn) !== "siblings") return undefined;
  const pick = <T>(choices: readonly [T, ...T[]]): T => pickOf(rng, choices);
  return {
    blindWrites: pick(["overwrite", "overwrite", "sibling", "refuse"]),
    siblingsMax: pick([2, 4, 32]),
    freshShare: pick([0.3, 0.6, 0.9]),
    blindShare: pick([0, 0.1, 0.3]),
    staleShare: pick([0, 0.05, 0.2]),
    foreignShare: pick([0, 0, 0.02]),
  };
}

export function pickOf<T>(rng: SeededRng, choices: readonly [T, ...T[]]): T {
  return choices[rng.below(choices.length)] ?? choices[0];
}

export function keysOf({ keys }: Scenario): readonly string[] {
  return Array.from({ length: keys }, (_, i) => `key-${i}`);
}
