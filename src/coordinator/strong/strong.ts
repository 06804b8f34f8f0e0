import type { KvRecord } from "../../core/version/record.ts";
import type { Protocol, ProtocolModules } from "../protocol.ts";
import type { WriteBackPlan } from "../quorum/read-repair.ts";
import { confirmRegister } from "./confirm.ts";
import { read } from "./read.ts";
import { write } from "./write.ts";

/** Each key is a linearizable register, updated by CASPaxos. */
export const STRONG: Protocol = { read, write, repair };

/**
 * Proposes the register's value again, to all replicas. A read would not do: it returns as soon as a majority agrees,
 * and leaves the other replicas stale.
 */
async function repair(
  { key, preferenceList, extra, r, w, opContext }: WriteBackPlan,
  modules: ProtocolModules,
): Promise<KvRecord | undefined> {
  // `r` is the number of replicas to repair, and `w` a majority. With N = 3, `r` = 3 and `w` = 2, the proposal must
  // wait for all three, so the proposer is sent that number. It uses the bucket's W from its own configuration if:
  // - a majority is enough (`r <= w`);
  // - a rebalance is moving the partition (`extra > 0`). N may be changing, and this node may be at another stage of
  //   the rebalance than the proposer, so it does not know the size of the proposer's majority.
  const usesBucketW = r <= w || extra > 0;
  const plan = { key, preferenceList, extra, w: Math.max(r, w), usesBucketW, opContext };
  const { record } = await confirmRegister(plan, modules, "repair");
  return record;
}
