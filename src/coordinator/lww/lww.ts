import type { KvRecord } from "../../core/version/record.ts";
import type { Protocol } from "../protocol.ts";
import { read, type ReadModules } from "../quorum/quorum-read.ts";
import type { WriteBackPlan } from "../quorum/read-repair.ts";
import { readForClient } from "../sessions/client-read.ts";
import { writeForClient } from "./client-write.ts";

/** Last write wins: the version with the highest timestamp is kept. Any node can assign timestamps. */
export const LWW: Protocol = { read: readForClient, write: writeForClient, repair };

/** Repairs by reading with blocking read repair. */
async function repair(plan: WriteBackPlan, modules: ReadModules): Promise<KvRecord | undefined> {
  const { record } = await read({ ...plan, readRepair: "blocking" }, modules);
  return record;
}
