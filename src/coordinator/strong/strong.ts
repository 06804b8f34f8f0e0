import type { KvRecord } from "../../core/version/record.ts";
import type { Protocol, ProtocolModules } from "../protocol.ts";
import type { WriteBackPlan } from "../rounds/write-back.ts";
import { confirmRegister } from "./confirm.ts";
import { read, readFrom } from "./read.ts";
import { FORWARDING, write } from "./write.ts";

/** Each key is a linearizable register, updated by CASPaxos. */
export const STRONG: Protocol = {
  read,
  readFrom,
  write,
  repair,
  forwarding: FORWARDING,
};

/** A read stops once a majority agrees, so a repair instead re-proposes the register's value to all replicas. */
async function repair(
  { key, preferenceList, extra, r, w, deadline }: WriteBackPlan,
  modules: ProtocolModules,
): Promise<KvRecord | undefined> {
  // A repair may ask for more replicas than a majority (`r` above `w`). Otherwise, and while a rebalance adds `extra`
  // replicas, the proposer takes W from its own configuration: between two stages of a change of N, only it knows the
  // size of a majority.
  const usesBucketW = r <= w || extra > 0;
  const plan = { key, preferenceList, extra, w: Math.max(r, w), usesBucketW, deadline };
  const { record } = await confirmRegister(plan, modules, "repair");
  return record;
}
