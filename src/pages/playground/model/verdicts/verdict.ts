import type { Settings } from "../cluster/settings.ts";

export type VerdictKind =
  /** A read returned the newest write. */
  | "fresh"
  /** A read returned the newest write although a replica's disk has failed since. */
  | "survived"
  /** A read returned several concurrent values. */
  | "siblings"
  /** A write replaced several siblings that its client had read. */
  | "merged"
  | "stored"
  /** A node rejected the request or did not respond. */
  | "refused"
  /** The outcome of a write is unknown. */
  | "unknown"
  | "stale-read"
  /** An older write won because of clock skew. */
  | "wrong-order"
  /** An item was lost because another client wrote the cart without having seen it. */
  | "lost-update"
  /** The only disk that had an acknowledged write is lost. */
  | "lost-write"
  | "broken-promise";

export type VerdictTone = "good" | "warn" | "bad" | "quiet";

export interface Verdict {
  readonly kind: VerdictKind;
  readonly tone: VerdictTone;
  readonly title: string;
  /** Explains the cause, and which setting prevents it. */
  readonly sentence: string;
  /** With these settings the same steps end differently. */
  readonly instead?: Partial<Settings> | undefined;
  /** The write that a read missed. */
  readonly missed?: string | undefined;
  readonly client: number;
  readonly op: "read" | "write";
}

export const TONES: Readonly<Record<VerdictKind, VerdictTone>> = {
  fresh: "good",
  survived: "good",
  merged: "good",
  stored: "quiet",
  siblings: "warn",
  refused: "warn",
  unknown: "warn",
  "stale-read": "bad",
  "wrong-order": "bad",
  "lost-update": "bad",
  "lost-write": "bad",
  "broken-promise": "bad",
};
