import type { RequestedChange } from "../../../src/checker/config-history.ts";
import { DEFAULT_BUCKET, majority, VALUE_BYTES_MAX } from "../../../src/core/buckets/bucket.ts";
import type { BucketProperties } from "../../../src/core/buckets/bucket.ts";
import { KvError } from "../../../src/core/errors.ts";
import { parseBucketName } from "../../../src/core/ids.ts";
import type { BucketChange } from "../../../src/core/layout/bucket-change.ts";
import type { ClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import { CHANGE_MS_MAX } from "../../../src/node/cluster-config/config-changes.ts";
import type { SeededRng } from "../../../src/testing/seeded-rng.ts";
import { changesSizes, hasUsualExpiry, losesDisks, pickOf } from "../scenario/scenario.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";

/** Longest time between the end of a change and the next one. */
const CHANGE_EVERY_MS = 1_500;
/** Longest time between two attempts at a change whose answer is not known. */
const AGAIN_MS = 500;
/** The owner waits no longer for an answer, because the node that was asked may be gone. */
const ANSWER_MS_MAX = 10_500;
/** An attempt in doubt may still take effect until then. */
const LATE_MS_MAX = CHANGE_MS_MAX + 1_000;
/** Share of the changes that concern the bucket that clients use. */
const IN_USE_SHARE = 0.6;
/** Other buckets that exist, or existed, at one time. */
const OTHER_BUCKETS = 4;
/** Few enough that values expire during a run. */
const TTL_SECONDS_MAX = 3;
/** Few values of clients are as short as the first of these allows. */
const VALUE_BYTES = [10, 4_096, VALUE_BYTES_MAX, VALUE_BYTES_MAX] as const;
/** Refusals that say nothing about an earlier attempt at the same change. */
const PASSING = new Set<string>(["members-missing", "overloaded", "starting-or-draining"]);
const LAST_MS_MAX = 120_000;

type Given = Partial<BucketProperties>;

/** How one attempt at a change ended. */
interface Told extends Pick<RequestedChange, "outcome" | "document"> {
  readonly code?: string;
  /** Who was asked. */
  readonly by?: SupervisedMachine | undefined;
}

const NOTHING_TOLD: Told = { outcome: "unknown", document: undefined };

/**
 * Somebody who changes buckets all the time, while everything else goes wrong. Whatever R the bucket in use has at a
 * moment, R + W > N holds for it and every W that a write may have had before.
 */
export class BucketOwner {
  readonly asked: RequestedChange[] = [];
  readonly #world: World;
  readonly #rng: SeededRng;
  /** R of the bucket in use, as the last answer says. */
  #r: number;
  /** The least W that the bucket in use may ever have had. */
  #leastW: number;
  /** What the bucket in use may still become, because an attempt is in doubt. */
  readonly #doubts: { readonly given: Given; readonly until: number }[] = [];
  #over = false;
  #working: Promise<void> = Promise.resolve();

  constructor(world: World) {
    const { r, w, changesBuckets } = world.scenario;
    this.#world = world;
    this.#rng = world.rng.fork("buckets");
    this.#r = r;
    this.#leastW = w;
    if (changesBuckets !== true) return;
    this.#working = this.#work().catch((error: unknown) => void world.bugs.push(error));
  }

  /** Ends the changes. With nothing broken any more the last ones must succeed. */
  async end(): Promise<void> {
    this.#over = true;
    const { liveness, scenario, time } = this.#world;
    if (scenario.changesBuckets !== true) return;
    await time.settled(this.#working, { withinMs: LAST_MS_MAX });
    // Nothing that an earlier attempt still does may come after this.
    await time.runUntil(() => this.#doubtful.length === 0, { withinMs: LAST_MS_MAX });
    const usual = inUse({
      ttlSeconds: undefined,
      valueBytesMax: VALUE_BYTES_MAX,
      ...(scenario.changesReadRepair === true && { readRepair: "blocking" }),
    });
    liveness.examine();
    const { outcome, code } = await time.settled(this.#makeLast(usual), { withinMs: LAST_MS_MAX });
    if (outcome === "ok") return;
    liveness.violation("", [], () => `A bucket change fails although no fault is active: ${code}.`);
  }

  async #work(): Promise<void> {
    for (;;) {
      await this.#world.pause(CHANGE_EVERY_MS * this.#rng.fraction());
      if (this.#over) return;
      const isInUse = this.#rng.fraction() < IN_USE_SHARE;
      const change = isInUse ? inUse(this.#drawGiven()) : this.#drawOther();
      await this.#make(change, this.#world.machines);
    }
  }

  /** Only nodes of the cluster have to make it: one that has missed that it joins no more still runs, and refuses. */
  async #makeLast(change: BucketChange): Promise<Told> {
    const told = await this.#make(change, this.#world.machines);
    const { serving } = this.#world;
    const isByStranger = told.by !== undefined && !serving.includes(told.by);
    return told.outcome !== "ok" && isByStranger ? this.#make(change, serving) : told;
  }

  /** Asks again, through any of these, until it is known whether the change was made. */
  async #make(change: BucketChange, machines: readonly SupervisedMachine[]): Promise<Told> {
    let isInDoubt = false;
    for (;;) {
      const told = await this.#attempt(change, machines);
      const { outcome, code = "" } = told;
      if (outcome === "ok" || (outcome === "not-applied" && !(isInDoubt && PASSING.has(code)))) {
        return told;
      }
      isInDoubt = true;
      this.#world.sometimes.note("a change of a bucket was repeated");
      await this.#world.pause(AGAIN_MS * this.#rng.fraction());
    }
  }

  async #attempt(change: BucketChange, machines: readonly SupervisedMachine[]): Promise<Told> {
    const { time, trace } = this.#world;
    const ready = machines.filter((it) => it.isServing);
    const by = ready[this.#rng.below(Math.max(1, ready.length))];
    const node = by?.node;
    const call = time.now();
    trace.note(call, `bucket ${JSON.stringify(change)}`);
    if (node === undefined) return NOTHING_TOLD;
    // It is in the history from its beginning: the run may end before an answer comes.
    const at = this.asked.push({ change, call, ...NOTHING_TOLD }) - 1;
    const late = this.#world.pause(ANSWER_MS_MAX).then(() => NOTHING_TOLD);
    const told = await Promise.race([responseTo(node.change(change)), late]);
    const { outcome, document } = told;
    this.#world.sometimes.note(`a change of a bucket: ${told.code ?? outcome}`);
    this.asked[at] = { change, call, outcome, document };
    if (isInUse(change)) this.#learn(change.given, told);
    return { ...told, by };
  }

  #learn(given: Given, { outcome, document }: Told): void {
    this.#r = document?.buckets.get(DEFAULT_BUCKET)?.r ?? this.#r;
    if (outcome !== "not-applied") this.#leastW = Math.min(this.#leastW, given.w ?? Infinity);
    if (outcome !== "unknown") return;
    this.#doubts.push({ given, until: this.#world.time.now() + LATE_MS_MAX });
  }

  get #doubtful(): readonly Given[] {
    const now = this.#world.time.now();
    return this.#doubts.filter(({ until }) => until > now).map(({ given }) => given);
  }

  /** One property of the bucket in use, with a value that keeps its promises. */
  #drawGiven(): Given {
    const { scenario } = this.#world;
    const givens: [Given, ...Given[]] = [{ valueBytesMax: this.#any(VALUE_BYTES) }];
    if (hasUsualExpiry(scenario)) {
      givens.push({ ttlSeconds: this.#any([undefined, 1 + this.#rng.below(TTL_SECONDS_MAX)]) });
    }
    if (scenario.changesReadRepair === true) {
      givens.push({ readRepair: this.#any(["blocking", "background"]) });
    }
    if (changesSizes(scenario)) givens.push({ r: this.#drawR() }, { w: this.#drawW() });
    return this.#any(givens);
  }

  /** Clients that name an R of their own count on no less when they write. */
  #drawR(): number {
    const { n, r } = this.#world.scenario;
    const least = Math.max(r, n + 1 - this.#leastW);
    return least + this.#rng.below(n - least + 1);
  }

  /** A lost disk is copied from as many others as the present W asks for, which must not be fewer than any before. */
  #drawW(): number {
    const { scenario } = this.#world;
    const { n, w } = scenario;
    const leastR = Math.min(this.#r, ...this.#doubtful.map(({ r = Infinity }) => r));
    const least = n + 1 - leastR;
    return losesDisks(scenario) ? w : least + this.#rng.below(n - least + 1);
  }

  /** Another bucket survives the loss of as many disks as the one in use, so that these can be copied. */
  #drawOther(): BucketChange {
    const { n, r, w } = this.#world.scenario;
    const name = parseBucketName(`other-${this.#rng.below(OTHER_BUCKETS)}`);
    const valueBytesMax = 1 + this.#rng.below(VALUE_BYTES_MAX);
    const ttlSeconds = 1 + this.#rng.below(1_000);
    const given = this.#any<Given>([
      { mode: "lww", n, r, w },
      { mode: "siblings", n, r, w },
      majority(n) >= w ? { mode: "strong", n } : { n, r, w },
    ]);
    return this.#any<BucketChange>([
      { kind: "put", name, given: { ...given, valueBytesMax }, expect: "absent" },
      { kind: "put", name, given: { ...given, ttlSeconds }, expect: "any" },
      { kind: "put", name, given: { valueBytesMax }, expect: "present" },
      { kind: "remove", name },
    ]);
  }

  #any<T>(choices: readonly [T, ...T[]]): T {
    return pickOf(this.#rng, choices);
  }
}

function inUse(given: Given): BucketChange & { readonly kind: "put" } {
  return { kind: "put", name: DEFAULT_BUCKET, given, expect: "present" };
}

function isInUse(change: BucketChange): change is BucketChange & { readonly kind: "put" } {
  return change.kind === "put" && change.name === DEFAULT_BUCKET;
}

async function responseTo(change: Promise<ClusterConfig>): Promise<Told> {
  try {
    return { outcome: "ok", document: await change };
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    return { outcome: error.outcome, document: undefined, code: error.code };
  }
}
