import type { KvRecord } from "../../core/version/record.ts";
import { read } from "../rounds/quorum-read.ts";
import type { ReadModules } from "../rounds/quorum-read.ts";
import type { WriteBackPlan } from "../rounds/write-back.ts";

/** Repairs by reading with blocking read repair. */
export async function repair(
  plan: WriteBackPlan,
  modules: ReadModules,
): Promise<KvRecord | undefined> {
  const { record } = await read({ ...plan, readRepair: "blocking" }, modules);
  return record;
}
