import { isLabelled } from "../../core/version/strong/lease-label.ts";
import { SHORT_LEASE_MS_MAX } from "../../core/version/strong/lease.ts";
import { UNLESS_LEASE, type DeleteOptions } from "../calls/call-options.ts";
import type { Found } from "../responses/reading.ts";
import { isKvError } from "./scan.ts";

// By default, no bulk operation deletes, overwrites or copies a lease. Its holder would go on beside the next one, and a
// copy would be a lock without a holder.

/** For a value of a `strong` bucket. Nodes before 0.9.0 and their backups show only the label. */
export function showsLease(
  value: Partial<Pick<Found, "lease" | "contentType" | "expiresAt">>,
): boolean {
  return value.lease ?? (value.expiresAt !== undefined && isLabelled(value.contentType));
}

/**
 * Whether backups and exports omit the value. They keep a long lease without the label: a program may store data with
 * `wait` and a long TTL, and losing that is worse than a copy that blocks its key until it expires.
 */
export function isLeftOutOfCopies({
  lease,
  contentType,
  expiresAt,
}: Pick<Found, "lease" | "contentType" | "expiresAt">): boolean {
  if (lease !== true) return false;
  return isLabelled(contentType) || Date.parse(expiresAt ?? "") - Date.now() <= SHORT_LEASE_MS_MAX;
}

export type LeaseGuardOptions = Pick<DeleteOptions, typeof UNLESS_LEASE | "writeId" | "isRetry">;

/** Has the node refuse writes to held leases, in buckets of any mode. */
export class LeaseGuard {
  /** Nodes before 0.9.0 reject the condition unless the bucket is `strong`. */
  readonly #withoutLeases = new Set<string>();

  /** @returns undefined if the key is a lease */
  async write<T>(
    bucket: string,
    send: (options: LeaseGuardOptions) => Promise<T>,
  ): Promise<T | undefined> {
    if (this.#withoutLeases.has(bucket)) return send({});
    try {
      return await send({ [UNLESS_LEASE]: true });
    } catch (error) {
      if (!isKvError(error)) throw error;
      const { code, data, outcome } = error;
      if (code === "condition-unmet") return undefined;
      if (code !== "conditional-needs-strong-bucket") throw error;
      this.#withoutLeases.add(bucket);
      return send(outcome === "unknown" ? { writeId: data.writeId, isRetry: true } : {});
    }
  }
}
