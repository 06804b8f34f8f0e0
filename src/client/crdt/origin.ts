import type { ActorId } from "../../core/ids.ts";
import { familyOf } from "../../core/version/siblings/sub-actors.ts";

// An origin is a node's actor together with its sub-actors, so a key has one per replica, and one more whenever
// one of them becomes a new actor, as after a restart or a rebalance. Concurrent writers add none.
//
// Invariant: a read that returns a version of an origin has the effect of all its earlier versions of that key. The
// node creates them one at a time, each in the record that has the previous one, and replicates only whole records. A
// version leaves a record only with the write that supersedes it, whose value includes it, or by a delete or expiry.
// A node that may have lost one of its versions becomes a new actor, and so a new origin.

/** Where and when a change was stored. */
export interface Stamp {
  readonly origin: string;
  readonly timestamp: number;
}

/** The inverse of `dotText`. */
const VERSION = /^([0-9a-f]{24})-([0-9a-z]{1,11})$/;

/** @returns undefined if the text is not the `version` of a sibling */
export function stampOf(version: string | undefined): Stamp | undefined {
  const [, actor, timestamp] = VERSION.exec(version ?? "") ?? [];
  if (actor === undefined || timestamp === undefined) return undefined;
  return { origin: familyOf(actor as ActorId), timestamp: Number.parseInt(timestamp, 36) };
}
