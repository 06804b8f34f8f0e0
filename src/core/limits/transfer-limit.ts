/** The range of a transfer's rate limit, in bytes per second. */
export const TRANSFER_LIMITS = { min: 1024, max: 64 * 1024 ** 3 } as const;

/** Sets the rate limit of every member's resyncs, inbound transfers and handoff cleanups. */
export interface TransferLimitChange {
  readonly kind: "transfer-limit";
  /** null: each member uses its option `resyncBytesPerSecond`. */
  readonly bytesPerSecond: number | null;
}

export function isTransferLimit(value: unknown): value is number {
  const { min, max } = TRANSFER_LIMITS;
  return typeof value === "number" && Number.isInteger(value) && value >= min && value <= max;
}

/** @returns undefined unless the value is a valid limit or null */
export function transferLimitChange(bytesPerSecond: unknown): TransferLimitChange | undefined {
  const isValid = bytesPerSecond === null || isTransferLimit(bytesPerSecond);
  return isValid ? { kind: "transfer-limit", bytesPerSecond } : undefined;
}
