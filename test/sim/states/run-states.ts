import type { Operation } from "../../../src/test-bench/checker/history.ts";
import type { Sometimes } from "../../support/checkers/sometimes.ts";
import type { Scenario } from "../scenario/scenario.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";

/** Counts the scenario's features, so that a campaign can report how many runs covered each. */
export function countScenario(scenario: Scenario, sometimes: Sometimes): void {
  const { changesBuckets, coordinators, follows, joiners, workload = "register" } = scenario;
  sometimes.note(`workload ${scenario.coordination?.kind ?? workload}`);
  if (changesBuckets === true || joiners !== undefined) {
    sometimes.note("runs that change members, N or buckets");
  }
  if (scenario.batches !== undefined) {
    sometimes.note("runs with batches");
    if (sometimes.counts.has("the members changed")) {
      sometimes.note("runs with batches and a membership change");
    }
  }
  if (follows === true) sometimes.note("runs with subscribers");
  if (coordinators !== undefined) sometimes.note("runs with coordinator-only nodes");
}

export function countOutcomes(operations: readonly Operation[], sometimes: Sometimes): void {
  const acknowledged = new Set<string>();
  for (const { kind, outcome, version, error } of operations) {
    const isRefused = outcome === "not-applied" && error !== "condition-unmet";
    if (isRefused) sometimes.note("a quorum was unavailable");
    if (kind === "get" || version === undefined) continue;
    if (outcome === "unknown") sometimes.note("a write's outcome was unknown");
    if (outcome === "ok") acknowledged.add(version);
  }
  for (const { kind, outcome, version, causality } of operations) {
    if (kind !== "get" || outcome !== "ok") continue;
    const seen = causality?.siblings.map((it) => it.version) ?? [version];
    if (seen.some((it) => it !== undefined && !acknowledged.has(it))) {
      sometimes.note("a read saw a write that was never acknowledged");
    }
  }
}

export function countStates(
  { telemetry, incidents, lives }: SupervisedMachine,
  { machines, sometimes }: World,
): void {
  sometimes.note("a node restarted", lives - 1);
  sometimes.note("a node exited on its own", incidents.length);
  for (const { id } of machines) {
    sometimes.note("a read found a stale replica", telemetry.count("staleReplies", id));
  }
  for (const end of ["met", "unreachable", "deadline"]) {
    sometimes.note(`read repair ${end}`, telemetry.count("readRepairs", end));
  }
  for (const { level, message } of telemetry.lines) {
    if (level === "error") sometimes.note(`log error: ${message}`);
  }
  sometimes.note("a write was deduplicated", telemetry.count("knownWrites"));
  sometimes.note("a session read queried extra replicas", telemetry.count("sessionReads"));
  sometimes.note("a record was garbage-collected", telemetry.count("forgottenRecords"));
  sometimes.note("replicas were found to differ", telemetry.count("antiEntropyKeys", "different"));
  sometimes.note(
    "an expired value left a record that stays",
    telemetry.count("antiEntropyKeys", "expired"),
  );
  sometimes.note("a damaged record was repaired", telemetry.count("recordRepairs", "repaired"));
  for (const result of ["won", "wasted"]) {
    sometimes.note("a hedged request was sent", telemetry.count("hedges", result));
  }
  for (const { id } of machines) {
    sometimes.note("a peer was suspect", telemetry.count("suspicions", id));
  }
  for (const { message } of telemetry.lines) {
    if (/^(resync complete|the directory is whole again)/.test(message))
      sometimes.note("a node finished a resync");
    if (/^(entering idle mode|nothing happens)/.test(message))
      sometimes.note("a node entered idle mode");
    if (message.startsWith("the disk is ")) sometimes.note("a disk was full");
    if (message.startsWith("requests of earlier layouts have ended")) {
      const isReported = message.endsWith("all nodes have reported");
      sometimes.note(isReported ? "a drain ended by reports" : "a drain ended by its timeout");
    }
  }
  sometimes.note("a key finished in its group", telemetry.count("batchItems", "grouped"));
  sometimes.note("a large value left its group", telemetry.count("batchItems", "dropped"));
  for (const round of ["read", "learn", "write", "promise", "accept"]) {
    sometimes.note(
      `a single request shared its ${round} round`,
      telemetry.count("sharedRoundRequests", round),
    );
  }
  for (const op of ["read", "learn"]) {
    sometimes.note("a hedged or fallback request was sent", telemetry.count("spareRequests", op));
  }
}
