import type { KvRecord } from "../../core/version/record.ts";
import { viewOf } from "../../core/version/view.ts";
import type { RecordView } from "../../core/version/view.ts";
import type { ReadResult } from "../../ports/operations.ts";
import type { ProtocolModules, ReadOperation } from "../protocol.ts";
import { read } from "../rounds/quorum-read.ts";
import { KeySession } from "./key-session.ts";

/**
 * A quorum read for a client, which returns nothing older than its session has seen.
 *
 * @param contextOf creates the causal context of the result, in modes that need one
 */
export async function readForClient(
  { request, target, r, deadline }: ReadOperation,
  modules: ProtocolModules,
  contextOf?: (record: KvRecord | undefined, view: RecordView) => string,
): Promise<ReadResult> {
  const session = KeySession.of(request, target, modules);
  const { key, preferenceList, extra, epoch, replicas } = target;
  const { w } = replicas;
  const { readRepair } = target.properties;
  const plan = { key, preferenceList, extra, r, w, readRepair, deadline };
  const found = await (session === undefined ? read(plan, modules) : session.read(plan, modules));
  const { record, needed, acked } = found;
  const clock = modules.timestamps.latest(found.clock);
  const view = viewOf(record, clock);
  const { version, expired, siblings } = view;
  return {
    version,
    expired,
    siblings,
    context: contextOf?.(record, view),
    session: session?.tokenAfterRead(found, { shown: view, clock }),
    quorum: { needed, acked, epoch },
  };
}
