import type { IncomingMessage } from "node:http";
import type { KvError, Outcome } from "../../../core/errors.ts";
import type { ClientBytes, LargeBody } from "./client-bytes.ts";

/** One large request body's share of {@link ClientBytes}: first its reservation, and then the chunks that arrive. */
export class BodyBudget {
  /** How long {@link reserve} has waited. */
  waitedMs = 0;
  readonly #clientBytes: ClientBytes;
  readonly #user: string | undefined;
  #heldBytes = 0;
  #releaseReservation: (() => void) | undefined;

  constructor(clientBytes: ClientBytes, user: string | undefined) {
    this.#clientBytes = clientBytes;
    this.#user = user;
  }

  /** @throws KvError `overloaded` if the announced size does not become available in time */
  async reserve(request: IncomingMessage, body: LargeBody): Promise<void> {
    const begun = performance.now();
    this.#releaseReservation = await this.#clientBytes.reserve(request, body, this.#user);
    this.waitedMs = Math.round(performance.now() - begun);
  }

  /** @returns an error with this outcome if other requests have exhausted the budget; this body's own bytes never do */
  hold(bytes: number, outcome: Outcome): KvError | undefined {
    const refusal = this.#clientBytes.refusal(outcome, this.#user, this.#heldBytes);
    if (refusal !== undefined) return refusal;
    this.#heldBytes += bytes;
    this.#clientBytes.holdBody(bytes, this.#user);
    return undefined;
  }

  /** Call this once the request has been handled or refused. It is idempotent. */
  release(): void {
    if (this.#heldBytes > 0) this.#clientBytes.releaseBody(this.#heldBytes, this.#user);
    this.#heldBytes = 0;
    this.#releaseReservation?.();
  }
}
