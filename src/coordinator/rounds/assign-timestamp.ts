import { msOfTimestamp } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { inDoubt } from "../../core/in-doubt.ts";
import type { Dot } from "../../core/version/dot.ts";
import type { Version } from "../../core/version/version.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import { StorageError } from "../../ports/storage.ts";
import { writeFailure } from "./replicate.ts";
import type { WritePlan } from "./replicate.ts";
import type { RoundModules } from "./round.ts";

export interface WriteModules extends RoundModules {
  readonly timestamps: Timestamps;
}

export interface AssignedTimestamp {
  readonly stamp: HlcTimestamp;
  /** The latest stamp that a right clock can have shown then. */
  readonly latest: HlcTimestamp;
}

const END_OF_TIME = Number.MAX_SAFE_INTEGER as HlcTimestamp;

/**
 * Mints the stamp of a write. This may have to wait for this node's disk, which may be slow or fail.
 *
 * @throws KvError `clock-unsafe`, and as {@link beforeAssigning}
 */
export async function assignTimestamp(
  plan: WritePlan,
  timestamps: Timestamps,
): Promise<AssignedTimestamp> {
  return {
    stamp: await minted(plan, () => timestamps.mint()),
    latest: timestamps.latest(END_OF_TIME),
  };
}

/**
 * Mints for a version that need not follow others of its actor. A sick disk of this node holds it up for a moment only.
 *
 * @throws as {@link assignTimestamp}
 */
export async function assignPromptly(
  plan: WritePlan,
  timestamps: Timestamps,
): Promise<AssignedTimestamp & Dot> {
  const { stamp, actor } = await minted(plan, () => timestamps.assignPromptly());
  return { stamp, actor, latest: timestamps.latest(END_OF_TIME) };
}

async function minted<T>(plan: WritePlan, mint: () => T | Promise<T>): Promise<T> {
  try {
    const result = mint();
    if (!(result instanceof Promise)) return result;
    return await beforeAssigning(plan, result, { phase: "lease", what: "its clock lease" });
  } catch (error) {
    throw plan.attempt === 1 ? error : inDoubt(error);
  }
}

/**
 * Waits for what this node must have on its disk before it mints.
 *
 * @throws KvError `write-unavailable`, `no-space`, or `write-unknown` for a further attempt, when the
 * disk fails or is too slow. Nothing has been sent by then.
 */
export async function beforeAssigning<T>(
  plan: WritePlan,
  stored: Promise<T>,
  { phase, what }: { readonly phase: string; readonly what: string },
): Promise<T> {
  let cause: StorageError | undefined;
  try {
    const end = await plan.deadline.race(stored, phase);
    if (end !== "deadline") return end;
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    cause = error;
  }
  throw writeFailure(plan, {
    outcome: "not-applied",
    needed: plan.w,
    acked: 0,
    detail: `the node that timestamps the write could not store ${what} in time; nothing was written`,
    lacksSpace: cause?.kind === "no-space",
    cause,
  });
}

/**
 * What a write stores, once its stamp is minted. Its time to live begins with the stamp. But after a clock was set
 * back, stamps are ahead of the time, perhaps by days, and then count only as far as a right clock can be ahead.
 */
export function versionOf(
  { content, identity, ttlSeconds, bucketTtlSeconds }: WritePlan,
  { stamp, latest, actor }: AssignedTimestamp & Pick<Version, "actor">,
): Version {
  const begin = stamp < latest ? stamp : latest;
  const seconds = content === undefined ? undefined : (ttlSeconds ?? bucketTtlSeconds);
  const expiresAt = seconds === undefined ? undefined : msOfTimestamp(begin) + seconds * 1_000;
  return { stamp, actor, writeId: identity.writeId, content, expiresAt };
}
