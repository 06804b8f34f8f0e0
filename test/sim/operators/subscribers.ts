import type { RequestedChange } from "../../../src/test-bench/checker/config-history.ts";
import { Evidence } from "../../../src/test-bench/checker/evidence.ts";
import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { utf8, utf8Text } from "../../../src/core/encoding/bytes.ts";
import { hasCode, KvError } from "../../../src/core/errors.ts";
import { parseKey } from "../../../src/core/ids.ts";
import type { Change, ChangesResult, ReadResult } from "../../../src/ports/operations.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { retryIfOverloaded } from "../recovery/retry-if-overloaded.ts";
import { HEAL_MS_MAX } from "../recovery/heal.ts";
import { isStrong, keysOf } from "../scenario/scenario.ts";
import type { World } from "../world/world.ts";
import { requestChange } from "./request-change.ts";

const LIMITS = [1, 3, 1_000] as const;
/** Longest time between two requests, per subscriber: one keeps up, the other lags far behind. */
const PAUSES_MS_MAX = [2_000, 15_000] as const;
const WAIT_MS_MAX = 300;
/** A subscriber tries another node after this long without a response. */
const RESPONSE_MS_MAX = 3_000;
/** By then the replicas have reported every expired value. */
const EXPIRED_MS_MAX = 10_000;
const POLL_MS = 1_000;
const PAGES_MAX = 2_000;
const ENABLE_FEED = {
  kind: "put",
  name: DEFAULT_BUCKET,
  properties: { changes: "on" },
  expect: "any",
} as const;

/** A subscriber that maintains a copy of the bucket from the change feed, through any node. */
class Subscriber {
  /** The value of each key that has one. */
  readonly copy = new Map<string, string>();
  /** Changes that were delivered out of order. */
  readonly reversals: string[] = [];
  readonly #timestamps = new Map<string, number>();
  #cursor: string | undefined;
  readonly #world: World;
  readonly #rng: SeededRng;
  readonly #pauseMsMax: number;

  constructor(world: World, rng: SeededRng, pauseMsMax: number) {
    this.#world = world;
    this.#rng = rng;
    this.#pauseMsMax = pauseMsMax;
  }

  /** The pause between two requests. */
  pause(): Promise<void> {
    // Not `**`, whose last digit differs between versions of Node.js: a seed is the same run on all of them.
    const share = this.#rng.fraction();
    return this.#world.pause(this.#pauseMsMax * (share * share * share));
  }

  /** Sends one request to one of the nodes. @returns whether the subscriber is caught up */
  async poll(): Promise<boolean> {
    const { machines, sometimes } = this.#world;
    const ready = machines.filter((it) => it.isServing);
    const operations = ready[this.#rng.below(Math.max(1, ready.length))]?.operations;
    if (operations === undefined) return false;
    const since = this.#cursor;
    const request = operations.changes({
      bucket: DEFAULT_BUCKET,
      prefix: new Uint8Array(),
      since,
      limit: LIMITS[this.#rng.below(LIMITS.length)] ?? 1,
      waitMs: Math.floor(WAIT_MS_MAX * this.#rng.fraction()),
      timeoutMs: undefined,
      withValues: false,
      acceptsPartial: true,
    });
    const late = this.#world.pause(RESPONSE_MS_MAX).then(() => undefined);
    try {
      const result = await Promise.race([request, late]);
      if (result === undefined) return false;
      if (result.partial !== undefined) sometimes.note("a subscriber received a partial page");
      this.#take(result);
      return result.isCurrent;
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      sometimes.note(`changes: ${error.code}`);
      if (hasCode(error, "cursor-too-old")) this.#reset();
      return false;
    }
  }

  #reset(): void {
    this.copy.clear();
    this.#cursor = undefined;
  }

  /** In an lww bucket, timestamps order the versions. A garbage-collected version has none. */
  #checkOrder(key: string, { version }: Change): void {
    if (version === undefined || this.#world.scenario.siblings !== undefined) return;
    if (isStrong(this.#world.scenario)) return;
    const before = this.#timestamps.get(key) ?? 0;
    if (version.timestamp < before)
      this.reversals.push(`${key}: ${before} before ${version.timestamp}`);
    this.#timestamps.set(key, version.timestamp);
  }

  #take({ changes, cursor }: ChangesResult): void {
    for (const change of changes) {
      this.#world.sometimes.note("a subscriber received a change");
      const key = utf8Text(change.key) ?? "";
      const held = versionsIn(change);
      this.#checkOrder(key, change);
      if (held === undefined) this.copy.delete(key);
      else this.copy.set(key, held);
    }
    this.#cursor = cursor;
  }
}

/** What a read returns, and what the subscriber last received; undefined means no value. */
interface Difference {
  readonly key: string;
  readonly held: string | undefined;
  readonly delivered: string | undefined;
}

/** Subscribes to the bucket in use during faults, and verifies the copies at the end. */
export class Subscribers {
  readonly #world: World;
  readonly #rng: SeededRng;
  readonly #subscribers: readonly Subscriber[];
  readonly #evidence = new Evidence("followers");
  /** The change that turned the log on. */
  readonly requestedChanges: RequestedChange[] = [];
  #over = false;
  #isOn = false;
  #working: Promise<unknown> = Promise.resolve();

  constructor(world: World) {
    this.#world = world;
    this.#rng = world.rng.fork("followers");
    const pauses = world.scenario.follows === true ? PAUSES_MS_MAX : [];
    this.#subscribers = pauses.map(
      (pauseMsMax, at) => new Subscriber(world, this.#rng.fork(`follower ${at}`), pauseMsMax),
    );
    if (pauses.length === 0) return;
    const work = async (): Promise<void> => {
      this.#isOn = await requestChange(ENABLE_FEED, {
        world,
        requestedChanges: this.requestedChanges,
        isOver: () => this.#over,
      });
      await Promise.all(this.#subscribers.map((subscriber) => this.#follow(subscriber)));
    };
    this.#working = work().catch((error: unknown) => void world.bugs.push(error));
  }

  /** Call after the clients have finished and the replicas have converged. */
  async end(): Promise<void> {
    this.#over = true;
    if (this.#subscribers.length === 0) return;
    const { liveness, time } = this.#world;
    await time.settled(this.#working, { withinMs: HEAL_MS_MAX });
    if (!this.#isOn) return;
    await time.advance(await this.#expiresInMs());
    const until = time.now() + EXPIRED_MS_MAX;
    for (const subscriber of this.#subscribers) {
      liveness.examine();
      let hasEnded = await this.#hearOut(subscriber);
      while (hasEnded && time.now() < until && (await this.#differing(subscriber)).length > 0) {
        await time.advance(POLL_MS);
        hasEnded = await this.#hearOut(subscriber);
      }
      if (hasEnded) await this.#compare(subscriber);
      else
        liveness.violation("", [], () => "A subscriber never reaches the end of the change feed.");
    }
  }

  /** @returns false if the subscriber never caught up */
  async #hearOut(subscriber: Subscriber): Promise<boolean> {
    const { time } = this.#world;
    for (let pages = 1; pages < PAGES_MAX; pages += 1) {
      if (await time.settled(subscriber.poll(), { withinMs: HEAL_MS_MAX })) return true;
      await time.advance(10);
    }
    return false;
  }

  finding(): ReturnType<Evidence["finding"]> {
    return this.#evidence.finding();
  }

  async #follow(subscriber: Subscriber): Promise<void> {
    while (!this.#over) {
      await subscriber.poll();
      await subscriber.pause();
    }
  }

  /**
   * The time until all values have expired on every clock. Before that, a subscriber may have
   * received an expiry from a node whose clock is ahead, while a read at another node still returns
   * the value.
   */
  async #expiresInMs(): Promise<number> {
    const { machines, scenario, time } = this.#world;
    let latest = 0;
    for (const key of keysOf(scenario)) {
      const { version, siblings } = await this.#read(key);
      for (const { expiresAt = 0 } of version === undefined ? siblings : [version, ...siblings]) {
        latest = Math.max(latest, expiresAt);
      }
    }
    const slowest = Math.min(...machines.map((machine) => machine.wallOffsetMs));
    return Math.max(0, latest - time.wallMs() - slowest);
  }

  #read(key: string): Promise<ReadResult> {
    const { now, time } = this.#world;
    const operations = now.members.find((it) => it.isServing)?.operations;
    if (operations === undefined) throw new Error("a healed machine takes requests");
    const request = { bucket: DEFAULT_BUCKET, key: parseKey(utf8(key)) };
    const read = retryIfOverloaded(this.#world, () =>
      operations.read({ ...request, r: undefined, timeoutMs: undefined }),
    );
    return time.settled(read, { withinMs: HEAL_MS_MAX });
  }

  /** The subscriber's copy must match what reads return. */
  async #compare(subscriber: Subscriber): Promise<void> {
    for (const reversal of subscriber.reversals) {
      this.#evidence.violation(
        reversal,
        [],
        () => "A subscriber received an older version after a newer one.",
      );
    }
    this.#evidence.examine(keysOf(this.#world.scenario).length);
    for (const { held = "nothing", key, delivered = "nothing" } of await this.#differing(
      subscriber,
    )) {
      this.#evidence.violation(
        key,
        [],
        () => `A subscriber has ${delivered}, but the bucket has ${held}.`,
      );
    }
  }

  /** The keys for which the subscriber's copy differs from what a read returns. */
  async #differing({ copy }: Subscriber): Promise<readonly Difference[]> {
    const differing: Difference[] = [];
    for (const key of keysOf(this.#world.scenario)) {
      const held = versionsIn(await this.#read(key));
      const delivered = copy.get(key);
      if (held !== delivered) differing.push({ key, held, delivered });
    }
    return differing;
  }
}

/** Identifies the versions that a read returns; undefined if there is no value. */
function versionsIn({
  version,
  expired,
  siblings,
}: Pick<Change & ReadResult, "version" | "expired" | "siblings">): string | undefined {
  const shown = siblings.length > 0 ? siblings : [version];
  const names = shown.flatMap((one) =>
    one?.content === undefined || expired ? [] : [`${one.writeId}@${one.timestamp}`],
  );
  return names.length === 0 ? undefined : names.toSorted().join(" ");
}
