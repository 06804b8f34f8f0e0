import type { Operation } from "../../../src/test-bench/checker/history.ts";
import type { World } from "../world/world.ts";

/** Counts the states of interest that came up in a run on a strong bucket. */
export function countStrong({ operations, machines, sometimes }: World): void {
  for (const { telemetry } of machines) {
    for (const { id } of machines) {
      const preempted = (phase: string): number =>
        telemetry.count("replicaAnswers", id, phase, "outbid");
      sometimes.note("a ballot was too low", preempted("promise"));
      sometimes.note("a proposer was preempted in the accept phase", preempted("accept"));
      const forwarded = telemetry.count("replicaAnswers", id, "mint", "ok");
      sometimes.note("an operation was forwarded to its proposer", forwarded);
    }
    const sharers = telemetry.count("sharedRoundRequests", "mint");
    sometimes.note("single requests shared a forward", sharers);
    sometimes.note("a strong write was deduplicated", telemetry.count("knownWrites"));
    for (const op of ["read", "write"]) {
      sometimes.note(
        `a strong ${op} shared its proposal`,
        telemetry.count("combinedOperations", op),
      );
    }
    const copied = telemetry.count("resyncRecords");
    sometimes.note("a register was copied into a lost directory", copied);
  }
  const seen = new Set(operations.flatMap(seenBy));
  for (const { kind, outcome, version, condition, found } of operations) {
    if (found !== undefined) {
      sometimes.note(
        found.version === undefined
          ? "a condition failed on an absent key"
          : "a condition failed on another version",
      );
    }
    if (kind === "get") continue;
    if (outcome === "ok" && condition !== undefined) sometimes.note("a condition was met");
    const isDecided = outcome === "unknown" && version !== undefined && seen.has(version);
    if (isDecided) sometimes.note("a write of unknown outcome was decided");
  }
}

function seenBy({ kind, outcome, version, condition, found }: Operation): readonly string[] {
  const read = kind === "get" && outcome === "ok" ? version : undefined;
  const followed = outcome === "ok" ? condition?.version : undefined;
  return [read, followed, found?.version].filter((it) => it !== undefined);
}
