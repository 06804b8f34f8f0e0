import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { clientContext } from "../../core/version/siblings/client-context.ts";
import type { RecordView } from "../../core/version/view.ts";
import type { Protocol, ProtocolModules } from "../protocol.ts";
import { readForClient } from "../sessions/client-read.ts";
import { write } from "./write.ts";
import {
  storesExpiredValue,
  hasNoValue,
  withoutExpired,
  withoutValues,
} from "../../core/version/gc-eligibility.ts";
import type { SiblingsRecord } from "../../core/version/siblings/siblings-record.ts";
import { read, type ReadModules } from "../quorum/quorum-read.ts";
import type { WriteBackPlan } from "../quorum/read-repair.ts";

/** Concurrent writes are kept as siblings until a client merges them. A replica of the key creates each version. */
export const SIBLINGS: Protocol = {
  read: (operation, modules) => readForClient(operation, modules, contextOf),
  write,
  repair,
};

/** A read returns all siblings, and the causal context with which a write supersedes them. */
function contextOf(
  key: RecordKey,
  record: KvRecord | undefined,
  { siblings }: RecordView,
  modules: ProtocolModules,
): string {
  modules.telemetry.metrics.siblings.with().observe(siblings.length);
  return modules.tokens.tokenOf(
    key,
    clientContext(record?.mode === "siblings" ? record : undefined),
  );
}

/** Repairs by reading with blocking read repair, then removes long-expired siblings from all replicas. */
async function repair(plan: WriteBackPlan, modules: ReadModules): Promise<KvRecord | undefined> {
  const { record } = await read({ ...plan, readRepair: "blocking" }, modules);
  if (
    record?.mode === "siblings" &&
    storesExpiredValue(record, modules.clusterWatermark(plan.key))
  ) {
    await dropExpired(plan, record, modules);
  }
  return record;
}

/**
 * Sends the record without its expired siblings to all replicas concurrently, so that none of them appears stale. An
 * unreachable replica gets it in the next scrub pass.
 */
export function dropExpired(
  { key, preferenceList, opContext }: Pick<WriteBackPlan, "key" | "preferenceList" | "opContext">,
  record: SiblingsRecord,
  { clusterWatermark, replicas }: Pick<ReadModules, "clusterWatermark" | "replicas">,
): Promise<unknown> {
  const watermark = clusterWatermark(key);
  // Expiry is judged by the cluster's GC watermark, not by a clock, so that all replicas agree on it. If no value
  // is left, the versions are kept as tombstones, because the change feed must still report them.
  const left = hasNoValue(record, watermark)
    ? withoutValues(key, record, watermark)
    : withoutExpired(key, record, watermark);
  const write = { key, record: left, durability: "sync", purpose: "repair" } as const;
  const responses = preferenceList.map(
    (node) =>
      new Promise((resolve) =>
        replicas.of(node).write(write, opContext.deadline.endsAt, resolve, opContext.span),
      ),
  );
  // The local replica ignores the deadline once it is writing, so enforce it here.
  return opContext.race(Promise.all(responses), "drop expired");
}
