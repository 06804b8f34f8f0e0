import { hasExpired, withoutExpired } from "../../core/version/gc-eligibility.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { SiblingsRecord } from "../../core/version/siblings/siblings-record.ts";
import { read } from "../rounds/quorum-read.ts";
import type { ReadModules } from "../rounds/quorum-read.ts";
import type { WriteBackPlan } from "../rounds/write-back.ts";

/** A read repairs the replicas that it asks. What expired long ago is then taken out of all. */
export async function repair(
  plan: WriteBackPlan,
  modules: ReadModules,
): Promise<KvRecord | undefined> {
  const { record } = await read({ ...plan, readRepair: "blocking" }, modules);
  if (record?.mode === "siblings" && hasExpired(record, modules.clusterWatermark())) {
    await dropExpired(plan, record, modules);
  }
  return record;
}

/**
 * All replicas get the same record at once, so that none of them passes for one that lacks something. One that cannot
 * be reached gets it from the next comparison.
 */
export function dropExpired(
  { key, preferenceList, deadline }: Pick<WriteBackPlan, "key" | "preferenceList" | "deadline">,
  record: SiblingsRecord,
  { clusterWatermark, replicas }: Pick<ReadModules, "clusterWatermark" | "replicas">,
): Promise<unknown> {
  const left = withoutExpired(key, record, clusterWatermark());
  const write = { key, record: left, durability: "sync", purpose: "repair" } as const;
  const answers = preferenceList.map(
    (node) => new Promise((resolve) => replicas.of(node).write(write, deadline.at, resolve)),
  );
  // This node's own disk answers only when it has written.
  return deadline.race(Promise.all(answers), "drop expired");
}
