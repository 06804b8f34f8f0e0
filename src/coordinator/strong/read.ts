import { acceptorsNeeded, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import { RegisterQuorum } from "../../core/quorum/register-quorum.ts";
import { asRegister } from "../../core/version/record.ts";
import { isExpired } from "../../core/version/version.ts";
import { viewOf } from "../../core/version/view.ts";
import type { ReadResult } from "../../ports/operations.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import type { ProtocolModules, ReadOperation, ReadReply } from "../protocol.ts";
import { KeySession } from "../sessions/key-session.ts";
import type { Target } from "../target.ts";
import { confirmRegister, type RegisterRead } from "./confirm.ts";
import { queryRegister, type RegisterPlan } from "./query-register.ts";
import { hidesExpiredLease, isWritable } from "../../core/mirror/mirror.ts";
import { locksKey, mayHideWrite } from "../../core/version/strong/intent.ts";
import { releaseIfEnded } from "../intents/resolve.ts";

/**
 * Query twice before proposing. A write in flight has usually arrived by the second query, whereas a proposal queues
 * behind all pending writes of the key.
 */
const QUERIES_MAX = 2;

/**
 * Coordinates a read of a `strong` key, which is a Paxos register.
 *
 * If a transaction has staged a write of the key (an intent), it may have committed already. The read then asks the
 * transaction's primary key, which records the outcome. If the transaction has ended, the staged write is applied or
 * dropped, and the key is read once more.
 */
export async function read(
  { request, target, deadline }: ReadOperation,
  modules: ProtocolModules,
): Promise<ReadResult> {
  // A strong read needs no session, but a client that sent a session token gets one back.
  const session = KeySession.of(request, target, modules);
  const { key, preferenceList, extra, replicas } = target;
  const plan = { key, preferenceList, extra, w: replicas.w, deadline };
  let found = await readRegister(plan, target, modules);
  const intent = asRegister(found.record)?.intents.find(locksKey);
  const limits = { until: deadline.endsAt, span: deadline.span };
  // One re-read is enough: this intent is gone by then, so any other belongs to a later transaction, and was placed
  // during this operation. The version under it was current at that moment, so returning it is linearizable.
  if (
    mayHideWrite(intent) &&
    (await releaseIfEnded(key, intent, limits, modules).catch(throwUnconfirmed)) === "released"
  )
    found = await readRegister(plan, target, modules);
  return resultOf(found, target, session, modules.timestamps);
}

function throwUnconfirmed(error: unknown): never {
  if (!(error instanceof KvError) || error.code === "internal") throw error;
  const detail = `a transaction is writing the key, and its outcome could not be read: ${error.message}`;
  throw new KvError("read-unconfirmed", detail, {}, { cause: error });
}

/**
 * The result of a read in a batch, from the responses to a round that it shared with other keys.
 *
 * @returns undefined if these responses do not decide it, so that the key needs a read of its own
 */
export function readFrom(
  { target }: ReadOperation,
  replies: readonly ReadReply[],
  { timestamps }: ProtocolModules,
): ReadResult | undefined {
  const { preferenceList, replicas } = target;
  const quorum = new RegisterQuorum({
    replicas: preferenceList,
    needed: acceptorsNeeded(replicas),
  });
  for (const { node, response } of replies) quorum.add(node, quorum.classify(response));
  if (quorum.verdict() !== "met" || needsProposal(quorum, target, timestamps)) return undefined;
  const { record, acked } = quorum.decided;
  if (asRegister(record)?.intents.some(mayHideWrite) === true) return undefined;
  return resultOf(
    { record, needed: replicas.w, acked: withoutExtra(acked, target) },
    target,
    undefined,
    timestamps,
  );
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
 * A linearizable read of a `strong` key. If a majority has accepted the same proposal, it is decided and nothing is
 * written. Otherwise the key's proposer re-proposes the register's value.
 *
 * @throws KvError `read-unavailable`, `read-timeout`, `read-unconfirmed`
 */
async function readRegister(
  plan: RegisterPlan,
  target: Target,
  modules: ProtocolModules,
): Promise<RegisterRead> {
  for (let queries = 1; queries <= QUERIES_MAX; queries++) {
    const { quorum, end, failures } = await queryRegister(plan, modules);
    const { responded } = quorum;
    const needed = acceptorsNeeded(plan);
    if (end === "deadline" || responded < needed) {
      throw new KvError(
        end === "deadline" ? "read-timeout" : "read-unavailable",
        `${responded} of ${needed} required replicas responded${failures}`,
        { needed, acked: responded },
      );
    }
    // Enough replicas responded, but they disagree.
    if (end !== "met") continue;
    if (needsProposal(quorum, target, modules.timestamps)) break;
    const { record, acked } = quorum.decided;
    return { record, needed: plan.w, acked: withoutExtra(acked, plan) };
  }
  return confirmRegister(plan, modules);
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
