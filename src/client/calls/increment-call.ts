import { latin1Text } from "../../core/encoding/bytes.ts";
import type { KvError } from "../../core/errors.ts";
import type { Call, Performed } from "../sending/call.ts";
import { quorumOf, refusalOf, type HttpResponse, type Refusal } from "../responses/response.ts";
import {
  unappliedResult,
  type Counted,
  type Limited,
  type IncrementResult,
} from "../responses/results.ts";
import { checkOptions, spreadable } from "../arguments.ts";
import type { IncrementOptions, RefundOptions } from "./call-options.ts";
import type { EarlierAttempts } from "./increment-history.ts";
import { OPTIONS } from "./option-names.ts";
import { writeCall, type Identity, type Writing } from "./write-call.ts";

export type IncrementResponse = Omit<Counted, "writeId" | "attempts"> | Limited;

export function incrementCall(
  key: string | Uint8Array,
  { options, ...identity }: Writing<IncrementOptions>,
  { isRetry, after }: EarlierAttempts,
): Call<IncrementResponse> & Identity {
  const { by = 1, min, max, ttlSeconds: ttl } = options;
  const call = writeCall(key, { options, ...identity }, { increment: by, min, max, ttl });
  return {
    ...call,
    method: "POST",
    // A node must be able to tell a first attempt from a retry that is not marked. Retries overwrite the number.
    headers: {
      ...call.headers,
      "kv-attempt": "1",
      ...(after !== undefined && { "kv-after": after }),
    },
    isRetry,
    overwrites: undefined,
    batchable: undefined,
    interpret: interpretIncrement,
  };
}

/** Completes the result of an increment with what only the client knows. */
export function incrementResult(
  { value, attempts, mayBeApplied }: Performed<IncrementResponse>,
  writeId: string,
): IncrementResult {
  if (value.kind === "limited") return unappliedResult(value, { mayBeApplied, writeId });
  return { ...value, writeId, attempts };
}

/**
 * The increment that makes a refund. An absent key counts as 0, so the bound keeps it from creating a counter.
 * @throws TypeError
 */
export function refundIncrement(options: RefundOptions): IncrementOptions {
  checkOptions(options, OPTIONS.refund);
  const { by = 1 } = options;
  if (!(by > 0)) throw new TypeError(`a refund's option by takes a positive integer, not ${by}`);
  // The options may be shared with the increment, whose `max` must not reject a refund.
  const { max: _, ...others }: IncrementOptions = spreadable(options);
  return { ...others, by: -by, min: 0 };
}

/** @returns undefined unless the error says that the increment would cross its bound */
export function limitedOf({ code, data, outcome }: KvError): Limited | undefined {
  const { value, expiresAt } = data;
  if (code !== "counter-limit" || value === undefined) return undefined;
  const expiry = expiresAt === undefined ? undefined : new Date(expiresAt).toISOString();
  return { kind: "limited", value, expiresAt: expiry, outcome };
}

function interpretIncrement(
  response: HttpResponse,
): { readonly value: IncrementResponse } | Refusal {
  const { status, headers, body } = response;
  const quorum = quorumOf(response);
  if (status === 200 && quorum !== undefined) {
    const [etag, expiresAt] = [headers.get("etag"), headers.get("kv-expires-at")];
    return { value: { kind: "counted", value: Number(latin1Text(body)), etag, expiresAt, quorum } };
  }
  const refusal = refusalOf(response);
  const limited = limitedOf(refusal.error);
  return limited === undefined ? refusal : { value: limited };
}
