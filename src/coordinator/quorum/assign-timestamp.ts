import { END_OF_TIME, msOfTimestamp, timestampAfter, type HlcTimestamp } from "../../core/hlc.ts";
import { forAttempt } from "../../core/in-doubt.ts";
import { mergeRecent, recentOf } from "../../core/version/recent-writes.ts";
import { encodeRecord, type LwwRecord } from "../../core/version/lww/lww-record.ts";
import type { QueryQuorum } from "../../core/quorum/query-quorum.ts";
import type { Dot } from "../../core/version/dot.ts";
import { leaseOf } from "../../core/version/strong/lease.ts";
import { ttlMsOf, type Version } from "../../core/version/version.ts";
import type { Ballot } from "../../core/version/strong/ballot.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import { StorageError } from "../../ports/storage.ts";
import { writeFailure } from "./replicate.ts";
import type { WritePlan } from "./write-plan.ts";
import type { RoundModules } from "../engine/engine.ts";
import { originOf } from "../../core/key-history/origin.ts";

// Gives a write its HLC timestamp, and builds the version that carries it. A node's own timestamps stay below a limit
// that it has stored on disk (its timestamp ceiling), so assigning one occasionally has to wait for the disk.
// The write then takes a higher one if the key's newest version or the bucket's limits require it.

export interface WriteModules extends RoundModules {
  readonly timestamps: Timestamps;
}

export interface AssignedTimestamp {
  readonly timestamp: HlcTimestamp;
  /** The highest timestamp that a correct clock could have shown at that moment. */
  readonly latest: HlcTimestamp;
}

/**
 * Assigns a write's timestamp. This may wait for the local disk, which can be slow or fail.
 *
 * @throws KvError `clock-unsafe`, and as {@link awaitPersisted}
 */
export function assignTimestamp(
  plan: WritePlan,
  timestamps: Timestamps,
  until: Instant,
): AssignedTimestamp | Promise<AssignedTimestamp> {
  const own = runAssignment(plan, timestamps, assignOwn, until);
  if (own instanceof Promise) return own.then((it) => withLimits(plan, it, timestamps));
  return withLimits(plan, own, timestamps);
}

/**
 * Like {@link assignTimestamp}, but if its disk is failing, the node writes as a temporary actor instead of waiting.
 * That actor is unique to this run, so the `Dot` (timestamp and actor) is unique without a stored limit. Only for
 * `lww`, which has no version vector that would have to list the actor.
 *
 * @throws as {@link assignTimestamp}
 */
export function assignPromptly(
  plan: WritePlan,
  timestamps: Timestamps,
): (AssignedTimestamp & Dot) | Promise<AssignedTimestamp & Dot> {
  const dot = runAssignment(plan, timestamps, assignDot, plan.opContext.deadline.endsAt);
  if (dot instanceof Promise) return dot.then((it) => dotWithLimits(plan, it, timestamps));
  return dotWithLimits(plan, dot, timestamps);
}

function assignOwn(timestamps: Timestamps): HlcTimestamp | Promise<HlcTimestamp> {
  return timestamps.assign();
}

function assignDot(timestamps: Timestamps): Dot | Promise<Dot> {
  return timestamps.assignPromptly();
}

function withLimits(
  { limits }: WritePlan,
  own: HlcTimestamp,
  timestamps: Timestamps,
): AssignedTimestamp {
  const timestamp = timestampAfter({ own, newest: limits.writeAbove });
  // `latest` caps its argument at this node's clock plus the allowed skew, so this yields that cap.
  return { timestamp, latest: timestamps.latest(END_OF_TIME) };
}

function dotWithLimits(plan: WritePlan, dot: Dot, timestamps: Timestamps): AssignedTimestamp & Dot {
  const { timestamp, latest } = withLimits(plan, dot.timestamp, timestamps);
  return { timestamp, actor: dot.actor, latest };
}

/** Returns a promise only if it has to wait, because nearly no write does. */
function runAssignment<T>(
  plan: WritePlan,
  timestamps: Timestamps,
  assign: (timestamps: Timestamps) => T | Promise<T>,
  until: Instant,
): T | Promise<T> {
  try {
    const result = assign(timestamps);
    return result instanceof Promise ? awaitCeiling(plan, result, until) : result;
  } catch (error) {
    throw forAttempt(error, plan.attempt);
  }
}

async function awaitCeiling<T>(plan: WritePlan, assigned: Promise<T>, until: Instant): Promise<T> {
  const wait = { phase: "lease", what: "its timestamp ceiling", until };
  try {
    return await awaitPersisted(plan, assigned, wait);
  } catch (error) {
    throw forAttempt(error, plan.attempt);
  }
}

/**
 * Waits for state that this node must persist before it assigns a timestamp.
 *
 * @throws KvError `write-unavailable`, `no-space`, or `write-unknown` for a retry, if the disk fails or is too slow.
 * Nothing has been sent at that point.
 */
export async function awaitPersisted<T>(
  plan: WritePlan,
  stored: Promise<T>,
  { phase, what, until }: Readonly<{ phase: string; what: string; until: Instant }>,
): Promise<T> {
  let cause: StorageError | undefined;
  try {
    const end = await plan.opContext.race(stored, phase, until);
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
    isOutOfSpace: cause?.kind === "no-space",
    cause,
  });
}

/** The `lww` record of a write, with a timestamp above the newest one that its query phase found. */
export function recordAbove(
  plan: WritePlan,
  { newest, recent }: Pick<QueryQuorum, "newest" | "recent">,
  assigned: AssignedTimestamp & Dot,
): LwwRecord {
  const timestamp = timestampAfter({ own: assigned.timestamp, newest });
  const version = versionOf(plan, { timestamp, actor: assigned.actor, latest: assigned.latest });
  // A record lists the ids of its key's recent writes, to recognise retries. `recent` has those of the local replica.
  // With them, a replica that has the same list can store the record as it arrives, without encoding a merged one.
  return encodeRecord(
    plan.key,
    version,
    mergeRecent(recentOf(timestamp, plan.write.identity), recent),
  );
}

/** A TTL counts from the timestamp, capped at `latest`: after a clock was set back, timestamps can be days ahead. */
export function ttlStartMsOf({ timestamp, latest }: AssignedTimestamp): number {
  return msOfTimestamp(timestamp < latest ? timestamp : latest);
}

/**
 * Builds the version that a write stores.
 *
 * With `leasing`, the TTL is also recorded as a lease, which replicas time on their monotonic clocks, as for a lock.
 */
export function versionOf(
  plan: WritePlan,
  assigned: AssignedTimestamp & Pick<Version, "actor">,
  ballot?: Ballot,
): Version {
  const { leasing } = plan;
  const { content, identity, expiresBy } = plan.write;
  const { timestamp, actor } = assigned;
  const expiresAt = expiryOf(plan, assigned);
  const origin = originOf(plan.write);
  const plain = { timestamp, actor, writeId: identity.writeId, content, expiresAt };
  const version = origin === undefined ? plain : { ...plain, origin };
  if (expiresAt === undefined || leasing === undefined) return version;
  // An inferred lease ends by its own timer alone, so keys with one expiry would not end together.
  const kind = leasing === "inferred" && expiresBy !== undefined ? "plain" : leasing;
  return { ...version, lease: leaseOf(version, expiresAt - ttlStartMsOf(assigned), kind, ballot) };
}

/** When the version that a write stores expires, in Unix milliseconds. */
export function expiryOf(
  { write: { content, ttlSeconds, expiresBy }, bucketTtlSeconds }: WritePlan,
  assigned: AssignedTimestamp,
): number | undefined {
  // A write without content is a delete, and a tombstone has no TTL.
  const seconds = content === undefined ? undefined : (ttlSeconds ?? bucketTtlSeconds);
  if (seconds === undefined) return undefined;
  const startMs = ttlStartMsOf(assigned);
  // As with any TTL, the version expires after its own timestamp, even if `expiresBy` has passed.
  const msMax = expiresBy === undefined ? Infinity : Math.max(1, expiresBy - startMs);
  return startMs + Math.min(ttlMsOf(seconds), msMax);
}
