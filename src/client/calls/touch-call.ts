import type { Call, Performed } from "../sending/call.ts";
import { quorumOf, refusalOf, type HttpResponse, type Refusal } from "../responses/response.ts";
import { unappliedResult, type Touched, type TouchResult } from "../responses/results.ts";
import type { TouchOptions } from "./call-options.ts";
import { writeCall, type Identity, type Writing } from "./write-call.ts";

export type TouchResponse = Omit<Touched, "writeId" | "attempts"> | Exclude<TouchResult, Touched>;

export function touchCall(
  key: string | Uint8Array,
  { options, ...identity }: Writing<TouchOptions>,
): Call<TouchResponse> & Identity {
  const call = writeCall(key, { options, ...identity }, { ttl: touchTtlOf(options) ?? "none" });
  const overwrites = call.overwrites && "maybe";
  return { ...call, method: "PATCH", overwrites, batchable: undefined, interpret: interpretTouch };
}

/** Completes the result of a touch with what only the client knows. */
export function touchResult(
  { value, attempts, mayBeApplied }: Performed<TouchResponse>,
  writeId: string,
): TouchResult {
  if (value.kind === "absent") return unappliedResult(value, { mayBeApplied, writeId });
  return { ...value, writeId, attempts };
}

/** @throws TypeError if the TTL is missing: a forgotten option must not make a value permanent */
export function touchTtlOf({ ttlSeconds }: Partial<TouchOptions>): number | null {
  // In JSON, NaN and Infinity would become null.
  if (ttlSeconds === null || Number.isFinite(Number(ttlSeconds))) return ttlSeconds ?? null;
  throw new TypeError(
    "a touch needs the option ttlSeconds: a finite number, or null to remove the TTL",
  );
}

function interpretTouch(response: HttpResponse): { readonly value: TouchResponse } | Refusal {
  const { status, headers } = response;
  const quorum = quorumOf(response);
  if (status === 204 && quorum !== undefined) {
    const [etag, expiresAt] = [headers.get("etag"), headers.get("kv-expires-at")];
    return { value: { kind: "touched", etag, expiresAt, quorum } };
  }
  const refusal = refusalOf(response);
  const { code, outcome } = refusal.error;
  if (code !== "key-not-found") return refusal;
  return { value: outcome === "unknown" ? { kind: "absent", outcome } : { kind: "absent" } };
}
