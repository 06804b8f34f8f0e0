import { acceptorsNeeded, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { RegisterQuorum } from "../../core/quorum/register-quorum.ts";
import { asRegister } from "../../core/version/record.ts";
import { isExpired } from "../../core/version/version.ts";
import { viewOf } from "../../core/version/view.ts";
import type { ReadResult } from "../../ports/operations.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import { after, type Caller } from "../engine/caller.ts";
import type { ProtocolModules, ReadOperation } from "../protocol.ts";
import { readFailure } from "../quorum/quorum-read.ts";
import { LargeRecord } from "../quorum/read-phases.ts";
import { KeySession } from "../sessions/key-session.ts";
import type { Target } from "../target.ts";
import { confirmRegister, type RegisterRead } from "./confirm.ts";
import { registerRound, type RegisterPlan } from "./query-register.ts";
import { hidesExpiredLease, isWritable } from "../../core/mirror/mirror.ts";
import { locksKey, mayHideWrite } from "../../core/version/strong/intent.ts";
import { releaseIfEnded } from "../intents/resolve.ts";

/** Coordinates a read of a `strong` key, which is a Paxos register. */
export function read(
  operation: ReadOperation,
  modules: ProtocolModules,
  caller: Caller<ReadResult>,
): void {
  new StrongRead(operation, modules, caller).query();
}

/**
 * A linearizable read. If a majority has accepted the same proposal, it is decided and nothing is written. Otherwise the
 * key's proposer re-proposes the register's value.
 *
 * If a transaction has staged a write of the key (an intent), it may have committed already. The read then asks the
 * transaction's primary key, which records the outcome. If the transaction has ended, the staged write is applied or
 * dropped, and the key is read once more.
 */
class StrongRead {
  readonly #operation: ReadOperation;
  readonly #plan: RegisterPlan;
  readonly #modules: ProtocolModules;
  readonly #caller: Caller<ReadResult>;
  /** A strong read needs no session, but a client that sent a session token gets one back. */
  readonly #session: KeySession | undefined;
  #isReread = false;

  constructor(operation: ReadOperation, modules: ProtocolModules, caller: Caller<ReadResult>) {
    const { request, target, deadline } = operation;
    const { key, preferenceList, extra, replicas } = target;
    this.#operation = operation;
    this.#plan = { key, preferenceList, extra, w: replicas.w, deadline };
    this.#modules = modules;
    this.#caller = caller;
    this.#session = KeySession.of(request, target, modules);
  }

  /**
   * Queries twice before proposing. A write in flight has usually arrived by the second query, whereas a proposal queues
   * behind all pending writes of the key.
   */
  query(earlier?: RegisterQuorum): void {
    const plan = this.#plan;
    const modules = this.#modules;
    const { smallOnly, target } = this.#operation;
    const round = registerRound(plan, smallOnly, earlier);
    const onEnd = (): void => {
      const { end, quorum } = round;
      const needed = acceptorsNeeded(plan);
      if (end === "deadline" || quorum.responded < needed)
        throw readFailure(round, needed, quorum.responded);
      if (end === "met" && !needsProposal(quorum, target, modules.timestamps)) {
        const { record, acked } = quorum.decided;
        return this.#resolveIntent({ record, needed: plan.w, acked: withoutExtra(acked, plan) });
      }
      if (smallOnly === true && quorum.lacksRecord) throw new LargeRecord();
      // Unless the quorum is met, enough replicas responded, but they disagree.
      if (end !== "met" && earlier === undefined) return this.query(quorum);
      after(confirmRegister(plan, modules), (found) => this.#resolveIntent(found), this.#caller);
    };
    modules.engine.start(round, onEnd, this.#caller);
  }

  /**
   * One re-read is enough: this intent is gone by then, so any other belongs to a later transaction, and was placed
   * during this operation. The version under it was current at that moment, so returning it is linearizable.
   */
  #resolveIntent(found: RegisterRead): void {
    const intent = asRegister(found.record)?.intents.find(locksKey);
    if (!mayHideWrite(intent) || this.#isReread) return this.#respond(found);
    this.#isReread = true;
    const { deadline, key } = this.#plan;
    const limits = { until: deadline.endsAt, span: deadline.span };
    after(
      releaseIfEnded(key, intent, limits, this.#modules).catch(throwUnconfirmed),
      (state) => (state === "released" ? this.query() : this.#respond(found)),
      this.#caller,
    );
  }

  #respond(found: RegisterRead): void {
    const { target } = this.#operation;
    this.#caller.resolve(resultOf(found, target, this.#session, this.#modules.timestamps));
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
