import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { viewOf, type RecordView } from "../../core/version/view.ts";
import type { ReadResult } from "../../ports/operations.ts";
import type { ProtocolModules, ReadOperation } from "../protocol.ts";
import { read } from "../quorum/quorum-read.ts";
import { KeySession } from "./key-session.ts";

/** Creates the causal context of a result, in modes that need one. */
type ContextOf = (
  key: RecordKey,
  record: KvRecord | undefined,
  view: RecordView,
  modules: ProtocolModules,
) => string;

/**
 * A client's read of an `lww` or `siblings` key: a quorum read that returns nothing older than its session has seen.
 */
export async function readForClient(
  { request, target, r, opContext, smallOnly }: ReadOperation,
  modules: ProtocolModules,
  contextOf?: ContextOf,
): Promise<ReadResult> {
  const session = KeySession.of(request, target, modules);
  const { key, epoch, preferenceList, extra, replicas } = target;
  const { w } = replicas;
  const readRepair = request.readRepair ?? target.properties.readRepair;
  const plan = { key, preferenceList, extra, r, w, readRepair, opContext, smallOnly };
  const found = await (session === undefined ? read(plan, modules) : session.read(plan, modules));
  const { record, needed, acked } = found;
  const clock = modules.timestamps.latest(found.clock);
  const view = viewOf(record, clock);
  const { version, expired, siblings } = view;
  return {
    version,
    expired,
    siblings,
    context: contextOf?.(key, record, view, modules),
    session: session?.tokenAfterRead(found, { shown: view, clock }),
    quorum: { needed, acked, epoch },
    record,
  };
}
