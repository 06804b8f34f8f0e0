import { WAITING_VALUE_BYTES_MAX } from "../../core/buckets/bucket.ts";
import { utf8 } from "../../core/encoding/bytes.ts";
import { hasCode, KvError, type ErrorCode, type ErrorData } from "../../core/errors.ts";
import { parseWriteId, type WriteId } from "../../core/ids.ts";
import type { PutOptions } from "../calls/call-options.ts";
import { contentOf, type Value } from "../calls/content.ts";
import { targetOf } from "../calls/target.ts";
import { deleteCall, putCall } from "../calls/write-call.ts";
import type { Failures } from "../failures.ts";
import type { ClientLimits, ClientModules } from "../options.ts";
import { interpretReading, UNTYPED } from "../responses/reading.ts";
import type { Call } from "../sending/call.ts";
import { labelled } from "../../core/version/strong/lease-label.ts";
import { FAILOVER_PAUSE_MS, isFailover } from "./lease-errors.ts";
import { LEASE_SECONDS, type LeaseOptions } from "./lease-options.ts";

export interface LeaseModules extends ClientModules {
  /** Milliseconds on the wall clock, which also runs while the machine is suspended. */
  readonly wallNow: () => number;
  readonly limits: ClientLimits;
  readonly failures: Failures;
  readonly hasSites?: boolean;
  /** Performs a call, even while the client closes. */
  readonly perform: <T>(call: Call<T>) => Promise<T>;
}

/** One write, which may be sent several times. */
export interface Sending {
  readonly writeId: WriteId;
  readonly isRetry: boolean;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  readonly onNoSpace?: Call<unknown>["onNoSpace"];
}

/** The lease's version of the key. */
export interface Version {
  readonly etag: string;
  /** How long the node kept the write waiting, if it knows. */
  readonly waitedMs?: number | undefined;
}

/** Three attempts fit between the start of a renewal and the holder's deadline, so one hung node costs no lease. */
const ATTEMPT_SHARE = 1 / 6;
const ATTEMPT_MS = { min: 250, max: 2_500 };

/** The requests that a lease makes on its key. They bypass the client's queue and retry budget. */
export class LeaseKey {
  readonly name: string;
  readonly bucket: string | undefined;
  readonly ttlMs: number;
  readonly #body: Uint8Array;
  readonly #contentType: string;
  readonly #modules: LeaseModules;

  constructor(
    { name, value, ...options }: LeaseOptions & { readonly name: string; readonly value: Value },
    modules: LeaseModules,
  ) {
    const { body, contentType = UNTYPED } = contentOf(value);
    this.#body = typeof body === "string" ? utf8(body) : Uint8Array.from(body);
    // Checked now, because a registration first waits when it has to register again.
    if (this.#body.length > WAITING_VALUE_BYTES_MAX) {
      const detail = `a lease's value may have at most ${WAITING_VALUE_BYTES_MAX} bytes`;
      throw new KvError("value-too-large", detail);
    }
    this.name = name;
    this.bucket = options.bucket;
    const usual = modules.hasSites === true ? LEASE_SECONDS.withSites : LEASE_SECONDS.usual;
    this.ttlMs = Math.ceil((options.ttlSeconds ?? usual) * 1000);
    this.#contentType = contentType;
    this.#modules = modules;
  }

  /** @param describe receives the words for this key, which may withhold its name */
  error(
    code: ErrorCode,
    describe: (place: string) => string,
    details?: ErrorData & ErrorOptions,
  ): KvError {
    const address = { bucket: this.bucket, key: this.name };
    return this.#modules.failures.about(address, code, describe, details);
  }

  newWriteId(): WriteId {
    return parseWriteId(this.#modules.mintWriteId());
  }

  /**
   * Writes the key if it has no value.
   * @param waitMs how long the node may wait for that
   * @throws KvError `condition-unmet` if it is held
   */
  create(sending: Sending, waitMs: number): Promise<Version> {
    const call = this.#putCall(sending, { ifAbsent: true, wait: waitMs > 0 });
    return this.#write(waitMs > 0 ? { ...call, waitMs } : call);
  }

  /** Writes the key over another holder's version. */
  replace(sending: Sending, etag: string): Promise<Version> {
    return this.#write(this.#putCall(sending, { ifMatch: etag }));
  }

  /** A conditional write instead of a touch, because it also stores the token for observers. */
  renew(sending: Sending, { etag, token }: { etag: string; token: number }): Promise<Version> {
    return this.#write(this.#putCall(sending, { ifMatch: etag }, token));
  }

  /** @returns false if the key has another version, or none */
  async remove(etag: string, timeoutMs: number): Promise<boolean> {
    const options = { bucket: this.bucket, ifMatch: etag };
    const call = deleteCall(this.name, { options, writeId: this.newWriteId(), timeoutMs });
    // The label puts a release ahead of other deletes in the user's rate limit.
    call.headers["content-type"] = labelled(UNTYPED, { ttlSeconds: this.ttlMs / 1000 });
    const { now, sleep } = this.#modules;
    const deadline = now() + timeoutMs;
    for (let attempt: Call<unknown> = call; ;) {
      try {
        await this.#perform(attempt);
        return true;
      } catch (error) {
        if (hasCode(error, "condition-unmet")) return false;
        const leftMs = deadline - now() - FAILOVER_PAUSE_MS;
        if (!isFailover(error) || leftMs < FAILOVER_PAUSE_MS) throw error;
        attempt = { ...call, isRetry: true, timeoutMs: leftMs };
        await sleep(FAILOVER_PAUSE_MS, undefined);
      }
    }
  }

  /**
   * Undoes a write that may still be in flight, which a read could overtake. This delete has the write's id and
   * condition, and a node applies only one write per id: either the write is refused from now on, or the delete is.
   * @param ifMatch the write's condition; undefined: that the key has no value
   */
  async revoke(writeId: WriteId, ifMatch: string | undefined, timeoutMs: number): Promise<void> {
    const options = { bucket: this.bucket, ifMatch };
    const call = deleteCall(this.name, { options, writeId, timeoutMs });
    if (ifMatch === undefined) call.headers["if-none-match"] = "*";
    try {
      await this.#perform(call);
    } catch (error) {
      if (hasCode(error, "write-id-reused")) await this.removeWrite(writeId, timeoutMs);
      else if (!hasCode(error, "condition-unmet")) throw error;
    }
  }

  /** Removes the version of a write whose outcome is unknown, if that version is the current one. */
  async removeWrite(writeId: WriteId, timeoutMs: number): Promise<boolean> {
    const current = await this.#perform({
      method: "GET",
      target: targetOf(this.name, this.bucket, {}),
      headers: {},
      body: undefined,
      writeId: undefined,
      timeoutMs,
      signal: undefined,
      interpret: interpretReading,
    });
    if (current.kind !== "value" || current.writeId !== writeId) return false;
    return this.remove(versionOf(current).etag, timeoutMs);
  }

  #putCall(
    { writeId, timeoutMs, onNoSpace, ...sending }: Sending,
    condition: PutOptions,
    token?: number,
  ): ReturnType<typeof putCall> {
    const ttlSeconds = this.ttlMs / 1000;
    const contentType = labelled(this.#contentType, { ttlSeconds, token });
    const options = { ...sending, ...condition, bucket: this.bucket, ttlSeconds, contentType };
    return { ...putCall(this.name, this.#body, { options, writeId, timeoutMs }), onNoSpace };
  }

  async #write(call: Call<{ readonly etag: string | undefined }>): Promise<Version> {
    return versionOf(await this.#perform(call));
  }

  #perform<T>(call: Call<T>): Promise<T> {
    const { min, max } = ATTEMPT_MS;
    const attemptTimeoutMs = Math.min(Math.max(this.ttlMs * ATTEMPT_SHARE, min), max);
    return this.#modules.perform({ ...call, isLongPoll: true, attemptTimeoutMs });
  }
}

function versionOf({ etag, ...rest }: { readonly etag: string | undefined }): Version {
  if (etag !== undefined) return { ...rest, etag };
  const detail = "the response has no ETag; check whether a proxy removes the header";
  throw new KvError("answer-invalid", detail);
}
