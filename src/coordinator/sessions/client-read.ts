import { withExtra, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { ReadQuorum } from "../../core/quorum/read-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { viewOf, type RecordView } from "../../core/version/view.ts";
import type { ReadResult } from "../../ports/operations.ts";
import type { ProtocolModules, ReadOperation, ReadReply } from "../protocol.ts";
import { read, type Read } from "../rounds/quorum-read.ts";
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
export async function readForClient(
  { request, target, r, deadline, replies }: ReadOperation,
  modules: ProtocolModules,
  contextOf?: ContextOf,
): Promise<ReadResult> {
  const session = KeySession.of(request, target, modules);
  const { key, preferenceList, extra, replicas } = target;
  const { w } = replicas;
  const readRepair = request.readRepair ?? target.properties.readRepair;
  const plan = { key, preferenceList, extra, r, w, readRepair, deadline, replies };
  const found = await (session === undefined ? read(plan, modules) : session.read(plan, modules));
  return resultOf(found, { target, session, contextOf }, modules);
}

/**
 * The result of a read, from the responses to a round that it shared with other keys.
 *
 * @returns undefined if too few replicas responded or they disagree, so that the key needs a read of its own
 */
export function readFrom(
  { target, r }: ReadOperation,
  replies: readonly ReadReply[],
  modules: ProtocolModules,
  contextOf?: ContextOf,
): ReadResult | undefined {
  const { key, preferenceList: replicas } = target;
  const quorum = new ReadQuorum(
    key,
    { replicas, needed: withExtra(r, target) },
    modules.clusterWatermark(key, target.properties.mode),
  );
  for (const { node, response } of replies) quorum.add(node, response);
  const action = quorum.verdict() === "met" ? quorum.finalAction() : undefined;
  if (action?.kind !== "respond") return undefined;
  const acked = withoutExtra(quorum.acked, target);
  const found = { record: action.record, needed: r, acked, holders: acked, clock: quorum.clock };
  return resultOf(found, { target, session: undefined, contextOf }, modules);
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
