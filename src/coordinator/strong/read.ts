import { acceptorsNeeded, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { RegisterQuorum } from "../../core/quorum/register-quorum.ts";
import { asRegister } from "../../core/version/record.ts";
import { isExpired } from "../../core/version/version.ts";
import { viewOf } from "../../core/version/view.ts";
import type { ReadResult } from "../../ports/operations.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import type { ProtocolModules, ReadOperation } from "../protocol.ts";
import { readFailure } from "../quorum/quorum-read.ts";
import { LargeRecord } from "../quorum/read-phases.ts";
import { KeySession } from "../sessions/key-session.ts";
import type { Target } from "../target.ts";
import { confirmRegister, type RegisterRead } from "./confirm.ts";
import { registerRound } from "./query-register.ts";
import { hidesExpiredLease, isWritable } from "../../core/mirror/mirror.ts";
import { locksKey, mayHideWrite } from "../../core/version/strong/intent.ts";
import { releaseIfEnded } from "../intents/resolve.ts";

/**
 * A linearizable read of a `strong` key, which is a Paxos register.
 *
 * If a transaction has staged a write of the key (an intent), it may have committed already. The read then asks the
 * transaction's primary key, which records the outcome. If the transaction has ended, the staged write is applied or
 * dropped, and the key is read once more.
 */
export async function read(
  operation: ReadOperation,
  modules: ProtocolModules,
): Promise<ReadResult> {
  const { request, target, opContext } = operation;
  // A strong read needs no session, but a client that sent a session token gets one back.
  const session = KeySession.of(request, target, modules);
  let found = await readRegister(operation, modules);
  const intent = asRegister(found.record)?.intents.find(locksKey);
  if (mayHideWrite(intent)) {
    const limits = { until: opContext.deadline.endsAt, span: opContext.span };
    const state = await releaseIfEnded(target.key, intent, limits, modules).catch(throwUnconfirmed);
    // One re-read is enough: this intent is gone by then, so any other belongs to a later transaction, and was placed
    // during this operation. The version under it was current at that moment, so returning it is linearizable.
    if (state === "released") found = await readRegister(operation, modules);
  }
  return resultOf(found, target, session, modules.timestamps);
}

/**
 * If a majority has accepted the same proposal, it is decided and nothing is written. Otherwise the key's proposer
 * re-proposes the register's value.
 *
 * It queries twice before proposing. A write in flight has usually arrived by the second query, whereas a proposal
 * queues behind all pending writes of the key.
 */
async function readRegister(
  { target, opContext, smallOnly }: ReadOperation,
  modules: ProtocolModules,
): Promise<RegisterRead> {
  const { key, preferenceList, extra, replicas } = target;
  const plan = { key, preferenceList, extra, w: replicas.w, opContext };
  const needed = acceptorsNeeded(plan);
  let earlier: RegisterQuorum | undefined;
  for (;;) {
    const round = registerRound(plan, smallOnly, earlier);
    const end = await modules.engine.run(round);
    const { quorum } = round;
    if (end === "deadline" || quorum.responded < needed)
      throw readFailure(round, needed, quorum.responded);
    if (end === "met" && !needsProposal(quorum, target, modules.timestamps)) {
      const { record, acked } = quorum.decided;
      return { record, needed: plan.w, acked: withoutExtra(acked, plan) };
    }
    if (smallOnly === true && quorum.lacksRecord) throw new LargeRecord();
    if (end === "met" || earlier !== undefined) return confirmRegister(plan, modules);
    // Enough replicas have responded, but they disagree.
    earlier = quorum;
  }
}

function throwUnconfirmed(error: unknown): never {
  if (!(error instanceof KvError) || error.code === "internal") throw error;
  const detail = `a transaction is writing the key, and its outcome could not be read: ${error.message}`;
  throw new KvError("read-unconfirmed", detail, {}, { cause: error });
}

function resultOf(
  { record, needed, acked }: RegisterRead,
  { epoch, mirror }: Target,
  session: KeySession | undefined,
  timestamps: Timestamps,
): ReadResult {
  // `NO_TIMESTAMP` makes the view ignore expiry, because a proposal has already replaced an expired value with a
  // tombstone. A bucket that is a read-only mirror of another cluster's cannot write one, so there
  // `hidesExpiredLease` judges any TTL by the local clock.
  const { version, siblings } = viewOf(record, NO_TIMESTAMP);
  const expired = !isWritable(mirror) && hidesExpiredLease(mirror, record, timestamps.reading());
  const quorum = { needed, acked, epoch };
  return {
    version,
    expired,
    siblings,
    context: undefined,
    session: session?.token,
    quorum,
    record,
  };
}

/**
 * Whether a proposal must confirm the value although a majority agrees on it. Expiry is a write, so the read-only copy
 * of a mirrored bucket leaves it to its source.
 */
function needsProposal(
  quorum: RegisterQuorum,
  { mirror }: Target,
  timestamps: Timestamps,
): boolean {
  return !isUncontested(quorum) || (isWritable(mirror) && mayHaveExpired(quorum, timestamps));
}

/**
 * Whether the replicas have promised no other proposal since they accepted this value. Otherwise the majority may be
 * only apparent, and that proposal may still replace the value: `StrongRecord.isUncontested` has an example. An empty
 * register has no value to lose.
 */
function isUncontested({ decided }: RegisterQuorum): boolean {
  const register = asRegister(decided.record);
  return register === undefined || register.isEmpty || register.isUncontested;
}

/**
 * Whether some clock says that the value has expired. A proposal then has to decide, because others may say otherwise.
 *
 * `clock` is the highest clock reading among the replicas' responses. `timestamps.latest` takes the later of that and
 * the local clock, but at most the allowed skew ahead. A value with a lease (as in etcd) expires by a timer on each
 * replica instead, and a replica signals that its timer has ended by reporting the expiry time as its reading. That may
 * be further ahead than the allowed skew, so a lease is also checked against `clock` itself.
 */
function mayHaveExpired({ decided, clock }: RegisterQuorum, timestamps: Timestamps): boolean {
  const version = asRegister(decided.record)?.version;
  if (version?.expiresAt === undefined) return false;
  if (version.lease !== undefined && isExpired(version, clock)) return true;
  return isExpired(version, timestamps.latest(clock));
}
