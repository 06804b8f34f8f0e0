import type { KvRecord } from "../../core/version/record.ts";
import type { WriteBackPlan } from "../rounds/write-back.ts";
import { confirmRegister } from "./confirm.ts";
import type { RegisterReadModules } from "./confirm.ts";

/** A read is content with a majority that agrees. So what the register holds is proposed anew, to all replicas. */
export async function repair(
  { key, preferenceList, extra, r, w, deadline }: WriteBackPlan,
  modules: RegisterReadModules,
): Promise<KvRecord | undefined> {
  // Between two stages of a change of N only the proposer knows what a majority is.
  const isUsualW = r <= w || extra > 0;
  const plan = { key, preferenceList, extra, w: Math.max(r, w), isUsualW, deadline };
  const { record } = await confirmRegister(plan, modules, "repair");
  return record;
}
