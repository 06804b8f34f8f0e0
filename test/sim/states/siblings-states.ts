import { parseActorId } from "../../../src/core/ids.ts";
import { isSubActor } from "../../../src/core/version/siblings/sub-actors.ts";
import type { Operation, ReplicaState } from "../../../src/test-bench/checker/history.ts";
import type { World } from "../world/world.ts";

/**
 * The length in hex digits of the directory id in an actor id: 8 bytes identify the data directory,
 * then 4 count its resets.
 */
const DIRECTORY_HEX = 16;

/** Counts the states of interest that came up in a run on a bucket that keeps siblings. */
export function countSiblings(
  { operations, machines, sometimes }: World,
  replicas: readonly ReplicaState[],
): void {
  const conflicts = new Set<string>();
  const deletes = operations.filter((it) => it.kind === "delete" && it.outcome === "ok");
  for (const { kind, key, call, causality } of operations) {
    const siblings = causality?.siblings ?? [];
    if (kind !== "get" || siblings.length === 0) continue;
    const oldest = Math.min(...siblings.map(({ timestamp }) => timestamp));
    const isLeft = ({ key: deleted, end = Infinity, timestamp = 0 }: Operation): boolean =>
      deleted === key && end < call && timestamp > oldest;
    if (deletes.some(isLeft)) sometimes.note("a delete left a value that it had not seen");
    if (siblings.length === 1) continue;
    sometimes.note("a read showed siblings");
    conflicts.add(`${key} ${causality?.context}`);
  }
  sometimes.note("siblings were merged", operations.filter(isMerge(conflicts)).length);
  for (const { id: self, telemetry } of machines) {
    sometimes.note("a siblings write was deduplicated", telemetry.count("knownWrites"));
    for (const { id } of machines) {
      const forwarded = telemetry.count("replicaAnswers", id, "mint", "ok");
      if (id !== self) sometimes.note("a write was forwarded to its sequencer", forwarded);
    }
  }
  countDots(replicas, operations, sometimes);
}

function countDots(
  replicas: readonly ReplicaState[],
  operations: readonly Operation[],
  sometimes: World["sometimes"],
): void {
  const held = replicas.flatMap(({ records }) => [...records.values()]);
  for (const { siblings = [] } of held) {
    if (new Set(siblings.map(({ version }) => version)).size < siblings.length) {
      sometimes.note("a write of two dots was held");
    }
  }
  const shown = operations.flatMap(({ causality }) => causality?.siblings ?? []);
  const all = shown.map(({ dot }) => parseActorId(dot.slice(0, dot.indexOf("-"))));
  const actors = new Set(all.filter((actor) => !isSubActor(actor)));
  const directories = new Set([...actors].map((actor) => actor.slice(0, DIRECTORY_HEX)));
  sometimes.note("a node wrote under a new actor id", actors.size - directories.size);
}

function isMerge(conflicts: ReadonlySet<string>): (operation: Operation) => boolean {
  return ({ kind, key, outcome, causality }) =>
    kind !== "get" && outcome === "ok" && conflicts.has(`${key} ${causality?.sent}`);
}
