/** Marks a response that reports the result of an earlier attempt. The name is the one that Stripe's API uses. */
export const REPLAYED_HEADER = ["Idempotent-Replayed", "true"] as const;
