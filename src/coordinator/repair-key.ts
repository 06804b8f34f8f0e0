import { withoutExtra } from "../core/buckets/quorum-sizes.ts";
import {
  bucketOfRecordKey,
  isHistoryKey,
  partitionOfRecordKey,
  type RecordKey,
} from "../core/record-key.ts";
import type { KvRecord } from "../core/version/record.ts";
import type { Instant } from "../ports/clock.ts";
import type { Admission, AdmissionModules } from "./admission/admission.ts";
import { OperationContext } from "./engine/operation-context.ts";
import type { ProtocolModules } from "./protocol.ts";
import { PROTOCOLS } from "./protocols.ts";
import { propertiesOf } from "./target.ts";

interface Repair {
  readonly key: RecordKey;
  /** How many to read, including the `extra` ones beyond N that a moving partition has. */
  readonly replicas: number;
  /** Caps the W that the repair uses. */
  readonly wMax?: number;
  readonly until?: Instant | undefined;
}

interface RepairModules extends ProtocolModules, Pick<AdmissionModules, "running"> {
  readonly admission: Pick<Admission, "timeoutMs">;
}

/**
 * Reads the key, repairs its stale replicas, and removes long-expired values from all. This is not a client request, so
 * it bypasses admission and the request metrics.
 *
 * @throws KvError as a read does
 */
export async function repairKey(
  { key, replicas, wMax = Infinity, until = Infinity }: Repair,
  modules: RepairModules,
): Promise<KvRecord | undefined> {
  const { admission, clock, clusterConfig, running } = modules;
  const bucket = propertiesOf(clusterConfig(), bucketOfRecordKey(key));
  const mode = isHistoryKey(key) ? "lww" : bucket.mode;
  const set = clusterConfig().layout.replicaSet(partitionOfRecordKey(key), bucket);
  const { extra, list: preferenceList, w } = set;
  // N may have been lowered since the caller counted.
  const r = Math.min(set.n, Math.max(1, withoutExtra(replicas, set)));
  const timeoutMs = admission.timeoutMs(undefined);
  const opContext = new OperationContext(
    clock,
    Math.min(timeoutMs, until - clock.now()),
    timeoutMs,
  );
  // Makes a rebalance wait for this repair, as for a client's operation.
  const cohort = running.begin();
  try {
    const plan = { key, preferenceList, extra, r, w: Math.min(w, wMax), opContext };
    return await PROTOCOLS[mode].repair(plan, modules);
  } finally {
    running.end(cohort);
  }
}
