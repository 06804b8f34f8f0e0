import { hash64 } from "../../core/encoding/hash.ts";
import type { Instant } from "../../ports/clock.ts";

/** As many as a node has subscribers. Beyond that, the place that was used least recently is lost. */
const PLACES_MAX = 10_000;
/** A client tries its other nodes first, each for up to 30 s. */
const KEPT_MS = 5 * 60_000;

/**
 * Remembers since when each cursor has been waiting for its page, so that a subscriber whose request has timed out
 * keeps its place in the queue. Otherwise nobody would be served once the wait is longer than the timeout.
 */
export class Places {
  /** In the order of `askedAt`. The keys are hashes, because a prefix and a cursor may take 8 KiB. */
  readonly #places = new Map<string, { readonly since: Instant; readonly askedAt: Instant }>();

  /** @returns the place's id, and when it was first taken */
  take(name: string, now: Instant): { readonly id: string; readonly since: Instant } {
    for (const [id, { askedAt }] of this.#places) {
      if (this.#places.size < PLACES_MAX && now - askedAt < KEPT_MS) break;
      this.#places.delete(id);
    }
    const id = hash64(name);
    const since = this.#places.get(id)?.since ?? now;
    this.#places.delete(id);
    this.#places.set(id, { since, askedAt: now });
    return { id, since };
  }

  release(id: string): void {
    this.#places.delete(id);
  }
}
