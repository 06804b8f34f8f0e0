import { Evidence } from "../../../../src/test-bench/checker/evidence.ts";
import type { Finding } from "../../../../src/test-bench/checker/history.ts";
import { EMPTY_BYTES, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import type { BucketName } from "../../../../src/core/ids.ts";
import { LIST_LIMIT_MAX, type Operations } from "../../../../src/ports/operations.ts";
import type { World } from "../../world/world.ts";
import { targetOf, type Caller, type Requests } from "../requests.ts";
import type { TransactionAttempt } from "./sender.ts";

/** The timestamp of each key that has a value. */
type View = Map<string, number>;

/** A listing or a subscriber that has not reached its end after this many pages is not checked. */
const PAGES_MAX = 20;

/** Listings and the change feed ignore intents, so they show whether an acknowledged transaction has left any. */
export class Views {
  readonly #world: World;
  readonly #requests: Requests<TransactionAttempt>;
  /** By client and bucket. */
  readonly #subscribers = new Map<string, { cursor: string | undefined; copy: View }>();
  readonly #seen: { of: TransactionAttempt; bucket: BucketName; name: string; view: View }[] = [];

  constructor(world: World, requests: Requests<TransactionAttempt>) {
    this.#world = world;
    this.#requests = requests;
  }

  /** Looks at the bucket of one key of a transaction that has just been acknowledged. */
  async look(caller: Caller, of: TransactionAttempt): Promise<void> {
    const { bucket } = targetOf(of.steps[caller.rng.below(of.steps.length)] ?? of);
    const isFeed = caller.rng.below(2) === 0 && this.#world.scenario.forgets !== true;
    const name = isFeed ? "the change feed" : "a listing";
    const id = `${caller.number} ${bucket}`;
    const subscriber = this.#subscribers.get(id) ?? { cursor: undefined, copy: new Map() };
    // Taken out, because a request may go on after its client has given up.
    if (isFeed) this.#subscribers.delete(id);
    let view: View | undefined;
    const fields = { kind: "list", key: bucket, steps: [] } as const;
    const beganAt = this.#world.time.now();
    const { outcome } = await this.#requests.read(caller, fields, async (node, timeoutMs) => {
      const leftMs = (): number => Math.floor(beganAt + timeoutMs - this.#world.time.now());
      view = await (isFeed ? follow(node, bucket, leftMs, subscriber) : list(node, bucket, leftMs));
      return {};
    });
    if (outcome !== "ok" || view === undefined) return;
    if (isFeed) this.#subscribers.set(id, subscriber);
    this.#seen.push({ of, bucket, name, view: new Map(view) });
    this.#world.sometimes.note(`${name} was checked after a transaction`);
  }

  finding(): Finding {
    const evidence = new Evidence("acknowledged-is-complete");
    for (const { of, bucket, name, view } of this.#seen) {
      const { token = 0, writeId } = of;
      for (const { key, write } of of.steps) {
        if (write === undefined || targetOf({ key }).bucket !== bucket) continue;
        evidence.examine();
        const shown = view.get(key);
        if (shown === undefined ? this.#mayBeRemoved(key, token) : shown >= token) continue;
        const sentence = `After ${writeId} was acknowledged with ${token}, ${name} showed ${shown ?? "nothing"}.`;
        evidence.violation(key, [], () => sentence);
      }
    }
    return evidence.finding();
  }

  /** Whether a delete or an expiry may have a timestamp of at least `since`. */
  #mayBeRemoved(key: string, since: number): boolean {
    return this.#requests.attempts.some(
      ({ outcome, token = Infinity, steps, expiring }) =>
        outcome !== "not-applied" &&
        token >= since &&
        (expiring?.includes(key) === true ||
          steps.some((step) => step.key === key && step.write?.kind === "delete")),
    );
  }
}

async function list(
  node: Operations,
  bucket: BucketName,
  leftMs: () => number,
): Promise<View | undefined> {
  const view: View = new Map();
  const request = { bucket, prefix: EMPTY_BYTES, limit: LIST_LIMIT_MAX, r: undefined };
  let cursor: string | undefined;
  for (let pages = 0; pages < PAGES_MAX && leftMs() > 0; pages++) {
    const page = await node.list({ ...request, cursor, withMetadata: true, timeoutMs: leftMs() });
    for (const [at, key] of page.keys.entries())
      view.set(utf8Text(key) ?? "", page.metadata?.[at]?.versions[0]?.timestamp ?? 0);
    ({ cursor } = page);
    if (cursor === undefined) return view;
  }
  return undefined;
}

async function follow(
  node: Operations,
  bucket: BucketName,
  leftMs: () => number,
  subscriber: { cursor: string | undefined; readonly copy: View },
): Promise<View | undefined> {
  const { copy } = subscriber;
  const request = { bucket, prefix: EMPTY_BYTES, limit: LIST_LIMIT_MAX, withValues: false };
  for (let pages = 0; pages < PAGES_MAX && leftMs() > 0; pages++) {
    const { changes, cursor, isCurrent } = await node.changes({
      ...request,
      since: subscriber.cursor,
      waitMs: 0,
      timeoutMs: leftMs(),
    });
    for (const { key, version, expired } of changes) {
      if (version?.content === undefined || expired) copy.delete(utf8Text(key) ?? "");
      else copy.set(utf8Text(key) ?? "", version.timestamp);
    }
    subscriber.cursor = cursor;
    if (isCurrent) return copy;
  }
  return undefined;
}
