import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { viewOf, type RecordView } from "../../core/version/view.ts";
import type { ReadResult } from "../../ports/operations.ts";
import { Converting, finishWith, type Caller } from "../engine/caller.ts";
import type { ProtocolModules, ReadOperation } from "../protocol.ts";
import { startRead, type Read } from "../quorum/quorum-read.ts";
import type { Target } from "../target.ts";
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
export function readForClient(
  { request, target, r, deadline, smallOnly }: ReadOperation,
  modules: ProtocolModules,
  caller: Caller<ReadResult>,
  contextOf?: ContextOf,
): void {
  const session = KeySession.of(request, target, modules);
  const { key, preferenceList, extra, replicas } = target;
  const { w } = replicas;
  const readRepair = request.readRepair ?? target.properties.readRepair;
  const plan = { key, preferenceList, extra, r, w, readRepair, deadline, smallOnly };
  const onRead = new Converting(caller, (found: Read) =>
    resultOf(found, { target, session, contextOf }, modules),
  );
  if (session === undefined) startRead(plan, modules, onRead);
  else finishWith(session.read(plan, modules), onRead);
}

function resultOf(
  found: Read,
  {
    target,
    session,
    contextOf,
  }: {
    readonly target: Target;
    readonly session: KeySession | undefined;
    readonly contextOf: ContextOf | undefined;
  },
  modules: ProtocolModules,
): ReadResult {
  const { key, epoch } = target;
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
