import {
  hasExpired,
  hasNoValue,
  withoutExpired,
  withoutValues,
} from "../../core/version/gc-eligibility.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { SiblingsRecord } from "../../core/version/siblings/siblings-record.ts";
import { read, type ReadModules } from "../rounds/quorum-read.ts";
import type { WriteBackPlan } from "../rounds/write-back.ts";

/** Repairs by reading with blocking read repair, then removes long-expired siblings from all replicas. */
export async function repair(
  plan: WriteBackPlan,
  modules: ReadModules,
): Promise<KvRecord | undefined> {
  const { record } = await read({ ...plan, readRepair: "blocking" }, modules);
  if (record?.mode === "siblings" && hasExpired(record, modules.clusterWatermark(plan.key))) {
    await dropExpired(plan, record, modules);
  }
  return record;
}

/**
 * Sends the record without its expired siblings to all replicas concurrently, so that none of them appears stale. An
 * unreachable replica gets it in the next scrub pass.
 */
export function dropExpired(
  { key, preferenceList, deadline }: Pick<WriteBackPlan, "key" | "preferenceList" | "deadline">,
  record: SiblingsRecord,
  { clusterWatermark, replicas }: Pick<ReadModules, "clusterWatermark" | "replicas">,
): Promise<unknown> {
  const watermark = clusterWatermark(key);
  const left = hasNoValue(record, watermark)
    ? withoutValues(key, record)
    : withoutExpired(key, record, watermark);
  const write = { key, record: left, durability: "sync", purpose: "repair" } as const;
  const responses = preferenceList.map(
    (node) =>
      new Promise((resolve) => replicas.of(node).write(write, deadline.at, resolve, deadline.span)),
  );
  // The local replica ignores the deadline once it is writing, so enforce it here.
  return deadline.race(Promise.all(responses), "drop expired");
}
