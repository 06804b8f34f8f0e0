import type { ClusterStatus } from "../client/calls/cluster-status.ts";
import type { Problem } from "./report.ts";
import { servesAll } from "./effects.ts";
import { reasons, sightsOf, sources } from "./member-problems.ts";
import type { Sights } from "./member-problems.ts";

/** A peer that is slow for at most this long was only briefly busy, for example with large values, and needs no action. */
const PASSING_MS_MAX = 60_000;

/** Reports suspect members: as a note at first, and as a problem if it persists or clients may have to wait for them. */
export function suspectedPeerProblems(statuses: readonly ClusterStatus[]): {
  readonly problems: readonly Problem[];
  readonly notes: readonly string[];
} {
  const all = sightsOf(statuses, "suspect");
  const served = all.length > 0 && servesAll(statuses);
  const passing = all.filter((sights) => served && isPassing(sights, statuses));
  return {
    problems: all.filter((sights) => !passing.includes(sights)).map(problemOf),
    notes: passing.map((sights) => `${whatOf(sights)}. This began less than a minute ago.`),
  };
}

/** Older releases do not report the duration. Their suspicion counts as transient if the member responds to kv. */
function isPassing(sights: Sights, statuses: readonly ClusterStatus[]): boolean {
  return sights.every(({ suspectMs, to }) =>
    typeof suspectMs === "number"
      ? suspectMs <= PASSING_MS_MAX
      : statuses.some(({ node }) => node === to),
  );
}

function problemOf(sights: Sights): Problem {
  const [{ to }] = sights;
  return {
    node: to,
    what: whatOf(sights),
    advice: `Meanwhile, requests go to other replicas first. If this persists, check the load and the disk of ${to}, and the network between them.`,
  };
}

function whatOf(sights: Sights): string {
  const [{ to }] = sights;
  const [suspect, ask] = sights.length === 1 ? ["suspects", "queries"] : ["suspect", "query"];
  return `${sources(sights)} ${suspect} ${to} and ${ask} it last${reasons(sights)}`;
}
