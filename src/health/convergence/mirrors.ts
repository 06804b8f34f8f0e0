import type { ClusterStatus } from "../../client/calls/cluster-status.ts";
import { excessiveOffsetMs, offsetText } from "../../core/mirror/clock-offset.ts";
import { differencesText } from "../../core/mirror/properties.ts";
import { LAG_SECONDS_MAX, shownState } from "../../core/mirror/shown-state.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import type { Health, Problem } from "../report.ts";
import { durationText } from "../usage-text.ts";
import { sizeText } from "../../core/config/byte-size.ts";

// The same thresholds as in the alert rules.
const WAITING_SECONDS_MAX = 300;
const RETAINED_RATIO_MAX = 0.8;

const NAMES_MAX = 10;

/** Merges the members' views. An isolated member's lag keeps growing, so the view with the least lag counts. */
export function mirrorsOf(statuses: readonly ClusterStatus[]): readonly MirrorStatus[] {
  const members = statuses.filter(({ role }) => role !== "coordinator");
  const version = Math.max(...members.map(({ documentVersion }) => documentVersion));
  const views = members.flatMap(({ documentVersion, mirrors = [] }) =>
    documentVersion === version ? mirrors : [],
  );
  const merged = new Map<string, MirrorStatus>();
  for (const view of views) {
    const other = merged.get(view.bucket) ?? view;
    const isFresher =
      other.worker === null || (view.lagSeconds ?? Infinity) < (other.lagSeconds ?? Infinity);
    const retainedBytes = Math.max(view.retainedBytes, other.retainedBytes);
    // A member without the configuration lease rejects writes, but its site may accept them.
    const writable = view.writable || other.writable;
    // A member that has restarted counts from its start.
    const waitingSeconds = Math.max(view.waitingSeconds ?? 0, other.waitingSeconds ?? 0);
    const waiting = waitingSeconds > 0 && { waitingSeconds };
    merged.set(view.bucket, { ...(isFresher ? view : other), retainedBytes, writable, ...waiting });
  }
  return [...merged.values()];
}

export function lagText(seconds: number | null): string {
  if (seconds === null) return "-";
  return seconds < 120 ? `${seconds.toFixed(1)} s` : durationText(seconds * 1_000);
}

/** A pause, a first copy and a brief interruption are only notes. `buckets` affects only the advice. */
export function mirrorFindings(
  mirrors: readonly MirrorStatus[],
): Pick<Health, "problems" | "notes"> {
  const problems: Problem[] = [];
  const notes: string[] = [];
  for (const mirror of mirrors) {
    const { bucket, lagSeconds, problem, state } = mirror;
    const stalled = replicationProblem(mirror);
    if (stalled !== undefined) problems.push(stalled);
    else if (state !== "active" || problem !== null) {
      const condition = state === "active" ? "interrupted" : state;
      notes.push(`the mirror of '${bucket}' is ${condition}${causeText(mirror)}`);
    } else if (lagSeconds === null)
      notes.push(`the mirror of '${bucket}' has no complete copy yet`);
    problems.push(...limitProblems(mirror));
    const differences = differencesText(mirror.propertyDifferences ?? []);
    if (differences !== "")
      notes.push(
        `the properties of '${bucket}' differ between the sites: ${differences}. Repeat \`kv bucket set\` at both`,
      );
  }
  return { problems, notes };
}

/** The buckets that a failover would leave behind. Empty on a site without mirrors. */
export function unmirroredOf(
  buckets: readonly string[],
  mirrors: readonly MirrorStatus[],
): readonly string[] {
  if (mirrors.length === 0) return [];
  return buckets.filter((name) => !mirrors.some(({ bucket }) => bucket === name));
}

export function unmirroredNotes(
  buckets: readonly string[],
  mirrors: readonly MirrorStatus[],
): readonly string[] {
  const names = unmirroredOf(buckets, mirrors);
  if (names.length === 0) return [];
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : "";
  const shown = `${names.slice(0, NAMES_MAX).join(", ")}${more}`;
  return [`buckets without a mirror, which a failover does not move: ${shown}`];
}

function replicationProblem(mirror: MirrorStatus): Problem | undefined {
  const { bucket, lagSeconds, peerLagSeconds, problem, state } = mirror;
  const found = (condition: string, advice: string): Problem => ({
    what: `the mirror of '${bucket}' ${condition}${causeText(mirror)}`,
    advice,
  });
  const isRestored = mirror.restoredSite !== undefined;
  if (!isRestored && (mirror.waitingSeconds ?? 0) > WAITING_SECONDS_MAX) {
    return found(
      `has been waiting for the other site for over ${WAITING_SECONDS_MAX / 60} minutes`,
      `No write is replicated. Run \`kv status\` at the other site, or \`kv mirror add ${bucket} --from URLS${mirror.role === "two-way" ? " --two-way" : ""}\` if it has no mirror. To continue without that site, run \`kv mirror rm ${bucket} --yes\` here, which keeps the keys.`,
    );
  }
  if (!isRestored && (state === "paused" || state === "waiting")) return undefined;
  if (isRestored || state === "detached" || state === "diverged") {
    // The node's text already names the command and the site.
    return {
      what: `the mirror of '${bucket}' is ${shownState(mirror)}`,
      advice: `Replication has stopped${causeText(mirror)}.`,
    };
  }
  if ((state === "promoting" || state === "demoting") && problem !== null) {
    return found(
      "cannot finish its promotion",
      `The bucket may be read-only at both sites. Restore the link and every member of the source, or run \`kv mirror promote ${bucket} --cancel\` at the target.`,
    );
  }
  const check = remedyOf(problem);
  const lag = Math.max(lagSeconds ?? 0, peerLagSeconds ?? 0);
  if (lag > LAG_SECONDS_MAX) return found(`is ${lagText(lag)} behind`, check);
  return lagSeconds === null && problem !== null ? found("has no complete copy", check) : undefined;
}

/** Many problems last until an operator acts, so only the known causes get the assurance. */
function remedyOf(problem: string | null): string {
  const check = "Check the link, and run `kv status` at the other site.";
  const assurance = "The mirror catches up automatically.";
  if (problem === null) return `${check} ${assurance}`;
  if (problem.includes("has no disk space"))
    return `Free some disk space on that member. ${assurance}`;
  return problem.includes("'kv mirror ")
    ? "Run `kv status` at the other site before you follow these steps."
    : check;
}

function limitProblems(mirror: MirrorStatus): readonly Problem[] {
  const { bucket, retainedBytes, retainedBytesMax, role, state } = mirror;
  const problems: Problem[] = [];
  if (state !== "detached" && retainedBytes > RETAINED_RATIO_MAX * retainedBytesMax) {
    problems.push({
      what: `the mirror of '${bucket}' retains ${sizeText(retainedBytes)} of tombstones for the other site; its limit is ${sizeText(retainedBytesMax)}`,
      advice: retentionAdvice(mirror),
    });
  }
  const offsetMs = excessiveOffsetMs(mirror);
  if (offsetMs !== undefined) {
    const risk =
      role === "two-way"
        ? "With last-write-wins, an earlier write at one site can replace a later write at the other."
        : "Values and locks expire early at the site that is ahead, so a failover is unsafe.";
    problems.push({
      what: `in the mirror of '${bucket}', ${offsetText(offsetMs)}`,
      advice: `Check NTP at both sites. ${risk}`,
    });
  }
  return problems;
}

/** Follows `#mustDetach` in `node/maintenance/mirror/mirror-worker.ts`. */
function retentionAdvice({ state }: MirrorStatus): string {
  const risk = "so its tombstones can exceed the limit and fill the disk";

  if (state !== "active" && state !== "paused")
    return `Restore replication. The mirror stays attached while it is ${state}, ${risk}.`;
  return "Restore replication, or raise the limit with `kv mirror set`. At the limit the mirror detaches and needs a reseed.";
}

function causeText({ problem }: MirrorStatus): string {
  return problem === null ? "" : `: ${problem}`;
}
