import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { KvError } from "../../../../core/errors.ts";
import type { Outcome } from "../../../../core/errors.ts";
import { ByteBudget } from "../../../../core/limits/byte-budget.ts";
import type { Telemetry } from "../../../../ports/telemetry.ts";

/**
 * Bodies and answers up to this size are not counted: the number of connections bounds them. An
 * answer that waits for others on its connection is counted whatever its size.
 */
export const UNCOUNTED_BYTES_MAX = 16 * 1024;
const RETRY_AFTER_MS = 1_000;
/**
 * The share of `clientBytesMax` for bodies that have just begun to arrive, wait for their write, or are being written.
 * The bodies of all others stay with their clients.
 */
const BODIES_SHARE = 1 / 8;
/** A body that takes longer to arrive gives back its room: a slow client must hold up nobody. */
const ARRIVAL_MS_MAX = 1_000;

interface LargeBody {
  readonly bytes: number;
  /** As the client asked for it. */
  readonly timeoutMs: number | undefined;
  /** The outcome that is reported when there is no room. */
  readonly refused: Outcome;
}

/**
 * The memory that clients make this node use for as long as they like: the bodies of requests that
 * are not answered yet, and the answers that clients have not taken yet.
 */
export class ClientBytes {
  readonly #max: number;
  readonly #patienceMsMax: number;
  readonly #bodies: ByteBudget;
  readonly #telemetry: Telemetry;
  #held = 0;
  /** Bytes of answers, by the connection on which they wait. */
  readonly #answers = new Map<Duplex, number>();

  constructor(
    {
      clientBytesMax,
      requestTimeoutMaxMs,
    }: { readonly clientBytesMax: number; readonly requestTimeoutMaxMs: number },
    { telemetry }: { readonly telemetry: Telemetry },
  ) {
    this.#max = clientBytesMax;
    this.#patienceMsMax = requestTimeoutMaxMs;
    this.#bodies = new ByteBudget(clientBytesMax * BODIES_SHARE);
    this.#telemetry = telemetry;
  }

  /**
   * Why a request that already holds `own` bytes gets no more room: what others hold reaches the bound.
   * @param outcome of the write at hand, if this refuses it
   */
  refusal(outcome: Outcome, own = 0): KvError | undefined {
    if (this.#held - own < this.#max) return undefined;
    return this.#full(outcome);
  }

  #full(outcome: Outcome): KvError {
    this.#telemetry.metrics.refused.with("clientBytesMax").add();
    return new KvError(
      "overloaded",
      "this node's memory budget for request and response bodies is full; retry later or use another node",
      {
        outcome,
        retryAfterMs: RETRY_AFTER_MS,
      },
    );
  }

  /**
   * Resolves when the body of this request may be read, in the order in which the requests came. Meanwhile it takes no
   * memory here.
   *
   * @returns gives the room back; may be called again
   * @throws KvError `overloaded`: there was no room in time
   */
  async enter(request: IncomingMessage, body: LargeBody): Promise<() => void> {
    const refusal = this.refusal(body.refused);
    if (refusal !== undefined) throw refusal;
    if (!this.#bodies.enter(body.bytes)) await this.#turn(request, body);
    let isIn = true;
    const leave = (): void => {
      clearTimeout(slow);
      if (isIn) this.#bodies.leave(body.bytes);
      isIn = false;
    };
    const slow = setTimeout(() => {
      if (!request.complete) leave();
    }, ARRIVAL_MS_MAX);
    return leave;
  }

  #turn(request: IncomingMessage, { bytes, timeoutMs, refused }: LargeBody): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (): void => {
        clearTimeout(timer);
        request.off("close", gone);
        giveUp();
      };
      const gone = (): void => {
        end();
        reject(new KvError("request-invalid", "the client disconnected before its body was read"));
      };
      const late = (): void => {
        end();
        reject(this.#full(refused));
      };
      const timer = setTimeout(late, Math.min(timeoutMs ?? Infinity, this.#patienceMsMax));
      request.once("close", gone);
      const giveUp = this.#bodies.wait(bytes, () => {
        end();
        resolve();
      });
    });
  }

  holdBody(bytes: number): void {
    this.#held += bytes;
  }

  releaseBody(bytes: number): void {
    this.#held -= bytes;
  }

  holdResponse(connection: Duplex, bytes: number): void {
    this.#held += bytes;
    this.#answers.set(connection, (this.#answers.get(connection) ?? 0) + bytes);
  }

  releaseResponse(connection: Duplex, bytes: number): void {
    const waiting = this.#answers.get(connection);
    if (waiting === undefined) return;
    this.#held -= bytes;
    this.#answers.set(connection, waiting - bytes);
  }

  /**
   * Releases the answers that waited on this connection, because nobody will take them. node:http does
   * not report the end of an answer that still waited for others.
   */
  connectionClosed(connection: Duplex): void {
    this.#held -= this.#answers.get(connection) ?? 0;
    this.#answers.delete(connection);
  }
}
