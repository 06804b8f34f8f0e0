/**
 * Points at which a simulation can force production code down a rare but legal path, to reach states that chance alone
 * rarely produces (after FoundationDB's BUGGIFY).
 */
export type BuggifyPoint =
  /** A write is sent to only one replica, as if the coordinator were partitioned at that moment. */
  | "write-reaches-one-replica"
  /** The coordinator pauses between the timestamp query phase and the write phase. */
  | "pause-before-write"
  /** A transaction that has locked all of its keys pauses until others may abort it. */
  | "pause-before-commit"
  /** A read pauses before its read repair. */
  | "pause-before-write-back";

/** Whether the rare path is taken this time. */
export type Buggify = (point: BuggifyPoint) => boolean;

/** The length of an injected pause: longer than most rounds, shorter than most deadlines. */
export const BUGGIFY_PAUSE_MS = 300;

/** The production setting: no rare path is forced. */
export const NEVER: Buggify = () => false;
