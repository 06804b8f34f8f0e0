import { Evidence } from "../evidence.ts";
import type { Checker, Operation } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import type { VersionHistory } from "../indexed/version-history.ts";
import { wording } from "../wording.ts";

/** How far one node's wall clock was ahead of the history's clock during the run, at least and at most. */
export interface ClockRange {
  readonly least: number;
  readonly greatest: number;
}

/** The clocks of the nodes that take part in one operation. */
export interface Deciding {
  readonly coordinator: ClockRange;
  /** Of all replicas of the key, R of which answer. */
  readonly replicas: readonly ClockRange[];
}

export interface ExpiryOptions {
  readonly clockOffsetMaxMs?: number;
  /** undefined, for an operation: any node may have coordinated it, and any may be a replica of its key. */
  readonly decidingOn?: (operation: Operation) => Deciding | undefined;
}

/** Wall clocks are read in whole units. */
export const GRANULARITY = 1;

/**
 * A version with an expiry counts as absent from then on, as far as clocks agree. The most advanced clock of the
 * coordinator and of R replicas decides, but nobody's counts for more than `clockOffsetMaxMs` beyond the coordinator's.
 * So
 *
 * - a get reports the version as expired only if some clock can have passed the expiry before the get ended;
 * - a get returns the version alive only if the coordinator's clock and R others can have been before the expiry when
 *   the get was called: those of the R replicas whose clocks were furthest behind. R−1 wrong clocks revive nothing,
 *   unless one of them is the coordinator's, and further behind than a node notices;
 * - once the version was reported as expired it is not returned alive again, except within the
 *   difference of the clocks. This needs no knowledge of the expiry itself;
 * - all operations that tell the expiry of one version tell the same. A version that was attempted several times may be
 *   two with one stamp, each with an expiry of its own, and is not judged if it was told two;
 * - only a version that was written with a time to live expires at all.
 *
 * For all other promises, a get that was told of an expired version has read that version.
 *
 * @param clocks of all nodes that replicas may be on.
 */
export function expiry(clocks: readonly ClockRange[], options: ExpiryOptions = {}): Checker {
  const bounds = new Bounds(clocks, options);
  return (history) => {
    const evidence = new Evidence("expiry");
    for (const key of indexed(history).keys.values()) {
      for (const version of key.versions.values()) checkVersion(key, version, bounds, evidence);
    }
    return evidence.finding();
  };
}

/** The latest and the earliest time that the deciding clock of a get can have shown. */
class Bounds {
  readonly #greatest: number;
  readonly #anybody: Deciding;
  readonly #options: ExpiryOptions;

  constructor(clocks: readonly ClockRange[], options: ExpiryOptions) {
    this.#options = options;
    this.#greatest = Math.max(0, ...clocks.map(({ greatest }) => greatest));
    const least = Math.min(...clocks.map((clock) => clock.least));
    this.#anybody = { coordinator: { least, greatest: this.#greatest }, replicas: clocks };
  }

  /** The latest time that any clock can have shown before the operation ended. */
  latest(operation: Operation): number {
    return endOf(operation) + this.#greatest + GRANULARITY;
  }

  /** The clock that decided a get showed at least this time when the get was called. */
  earliest(operation: Operation): number {
    const { clockOffsetMaxMs = Infinity, decidingOn } = this.#options;
    const { coordinator, replicas } = decidingOn?.(operation) ?? this.#anybody;
    const least = replicas.map((clock) => clock.least).toSorted((a, b) => a - b);
    const replica = least[operation.r - 1] ?? -Infinity;
    const told = Math.min(replica, coordinator.least + clockOffsetMaxMs);
    return operation.call + Math.max(coordinator.least, told) - GRANULARITY;
  }
}

/** What is known about the expiry of one version. */
interface Lifetime {
  /** The operation that told the expiry. */
  readonly teller: Operation | undefined;
  readonly expiresAt: number | undefined;
  /** Among the gets that reported the version as expired, the one that ended first. */
  readonly firstGone: Operation | undefined;
  /** No attempt at the version came with a time to live. */
  readonly stays: boolean;
}

function checkVersion(
  key: KeyHistory,
  version: VersionHistory,
  bounds: Bounds,
  evidence: Evidence,
): void {
  const { attempts, reads } = version;
  const told = new Set([...attempts, ...reads].flatMap(({ expiresAt }) => expiresAt ?? []));
  if (attempts.length > 1 && told.size > 1) return;
  const life = lifetimeOf(version);
  if (life.expiresAt === undefined && life.firstGone === undefined) return;
  for (const read of version.reads) {
    evidence.examine();
    const sentence = objection(read, life, bounds);
    if (sentence === undefined) continue;
    const concerned = [version.attempted, life.teller, life.firstGone, read];
    evidence.violation(key.key, concerned, () => `${wording(read)} ${sentence}.`);
  }
}

function lifetimeOf({ attempts, reads }: VersionHistory): Lifetime {
  const teller = [...attempts, ...reads].find((it) => it.expiresAt !== undefined);
  let firstGone: Operation | undefined;
  for (const read of reads) {
    if (!read.expired) continue;
    if (firstGone === undefined || endOf(read) < endOf(firstGone)) firstGone = read;
  }
  const stays = attempts.length > 0 && !attempts.some((it) => it.expires === true);
  return { teller, expiresAt: teller?.expiresAt, firstGone, stays };
}

function objection(
  read: Operation,
  { teller, expiresAt, firstGone, stays }: Lifetime,
  bounds: Bounds,
): string | undefined {
  if (expiresAt !== undefined && (read.expiresAt ?? expiresAt) !== expiresAt) {
    return `says that the version expires at ${read.expiresAt}, but ${wording(teller)} says at ${expiresAt}`;
  }
  if (read.expired) {
    if (expiresAt === undefined && stays)
      return "reports as expired a version that never had a TTL";
    const tooEarly = expiresAt !== undefined && bounds.latest(read) < expiresAt;
    return tooEarly ? `reports as expired a version that does not expire until ${expiresAt}` : undefined;
  }
  if (expiresAt !== undefined && bounds.earliest(read) >= expiresAt) {
    return `returns a version that expired at ${expiresAt}`;
  }
  if (firstGone !== undefined && bounds.earliest(read) > bounds.latest(firstGone)) {
    return `returns a version that ${wording(firstGone)} had reported as expired`;
  }
  return undefined;
}

function endOf({ end = Infinity }: Operation): number {
  return end;
}
