import { reusedIdError } from "../../../core/attempts/derived-id.ts";
import { KvError } from "../../../core/errors.ts";
import { growthError } from "../../../core/usage/quota.ts";
import type { Sum, WindowVerdict } from "../../../core/version/strong/counter.ts";
import type { Increment } from "../../../core/version/update.ts";
import type { WriteIdentity } from "../../../core/version/write-identity.ts";

/** Why a Paxos proposer did not apply an increment. {@link WindowVerdict} explains the kinds that concern retries. */
export type Rejection =
  | Exclude<Sum | WindowVerdict, { kind: "counted" | "known" | "new" }>
  | { readonly kind: "bucket-full" };

const NEW_ID_ADVICE =
  "if the id is new, send it as a first attempt (KV-Attempt: 1; in the client, isRetry: false or exclusiveWriteIds)";
/** The proposer does not learn which of these applies. */
const NO_PROOF_CAUSES =
  "their write histories do not cover the last 10 minutes, as happens above about 1,700 writes a second per node to busy keys, and after a resync, a rebalance, a mirror's promotion or an upgrade that stopped all nodes";

/**
 * The error that the client gets for a rejected increment.
 *
 * @param expiresAt when the counter expires
 */
export function incrementError(
  rejection: Rejection,
  { identity, update }: { readonly identity: WriteIdentity; readonly update: Increment },
  expiresAt: number | undefined,
): KvError {
  const { writeId } = identity;
  switch (rejection.kind) {
    case "overflow":
    case "above-max":
    case "below-min": {
      const { kind, value } = rejection;
      const data = expiresAt === undefined ? { writeId, value } : { writeId, value, expiresAt };
      const sum = `adding ${update.delta} to ${value}`;
      if (kind === "overflow") {
        return new KvError("counter-overflow", `${sum} exceeds ±${Number.MAX_SAFE_INTEGER}`, data);
      }
      const bound =
        kind === "above-max" ? `more than max=${update.max}` : `less than min=${update.min}`;
      return new KvError("counter-limit", `${sum} gives ${bound}`, data);
    }
    case "bucket-full":
      return growthError();
    case "not-a-counter": {
      const detail = `only decimal text within ±${Number.MAX_SAFE_INTEGER}, such as 42, can be incremented`;
      return new KvError("not-a-counter", detail, { writeId });
    }
    case "reused":
      return reusedIdError({ writeId });
    case "unverified": {
      const detail =
        "the key's replicas cannot tell whether a retry of this increment was applied, so this attempt was not; send it again";
      return new KvError("write-unavailable", detail, { writeId });
    }
    case "evicted":
      return evictedError(identity, update);
  }
}

/** The counter no longer remembers enough write ids to rule out an earlier attempt. */
function evictedError({ writeId }: WriteIdentity, { attempt }: Increment): KvError {
  // `unmarked`: the client chose the id but did not say whether this is a retry, and saying so may be enough.
  if (attempt === "unmarked") {
    const detail =
      "this counter's replicas cannot recognise every retry at the moment, so KV-Write-Id needs KV-Attempt: send 'KV-Attempt: 1' with a first attempt, and 2 with a retry";
    return new KvError("header-invalid", detail, { writeId, outcome: "unknown" });
  }
  const detail = `the key's replicas cannot tell whether '${writeId}' has been counted: ${NO_PROOF_CAUSES}; ${NEW_ID_ADVICE}`;
  return new KvError("increment-unknown", detail, { writeId });
}
