import { withoutExtra, writesNeeded } from "../../core/buckets/quorum-sizes.ts";
import {
  responseAt,
  type GroupResponse,
  type OnResponse,
  type ReplicaResponse,
} from "../../core/response.ts";
import type { Durability } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import { WriteQuorum } from "../../core/quorum/write-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { LeaseKind } from "../../core/version/strong/lease.ts";
import type { Content, VersionIdentity } from "../../core/version/version.ts";
import type { Update } from "../../core/version/update.ts";
import type { WriteIdentity } from "../../core/version/write-identity.ts";
import type { PeerHandler, ReplicaWrite } from "../../ports/peer-handler.ts";
import type { Span } from "../../ports/tracing.ts";
import type { Deadline } from "./deadline.ts";
import { quorumFailure } from "./replica-selector.ts";
import { Round, type RoundModules } from "./round.ts";
import type { Mirror } from "../../core/mirror/mirror.ts";
import type { Instant } from "../../ports/clock.ts";
import {
  SharedRounds,
  type KeyQuorum,
  type KeyResult,
  type KeyRound,
  type SharedPhase,
} from "./shared-rounds.ts";

// The write phase of `lww` and `siblings` writes, and the plan and the errors that the writes of all modes share.

/** For the local write of a `siblings` sequencer: see `watchLocalWrite`. */
const NO_DEADLINE = Number.POSITIVE_INFINITY;

/** One attempt of a write, with the bucket's settings and the key's replicas filled in. */
export interface WritePlan {
  readonly key: RecordKey;
  /** undefined: a delete or an update. */
  readonly content: Content | undefined;
  /** Derives the new value from the current one, as an increment does. */
  readonly update?: Update | undefined;
  /** The TTL set by the client; undefined: use the bucket's. */
  readonly ttlSeconds: number | undefined;
  /** Of `strong` puts: the TTL applies only if the key has no value, whose expiry stays otherwise. */
  readonly keepTtl?: boolean | undefined;
  /** The TTL ends by this time, in Unix milliseconds. */
  readonly expiresBy?: number | undefined;
  readonly bucketTtlSeconds?: number | undefined;
  /** Set if replicas also time the TTL on their monotonic clocks, as a lease. Locks use this. */
  readonly leasing?: LeaseKind | undefined;
  readonly identity: WriteIdentity;
  /**
   * 1 for the client's first attempt. Only that one can fail as `not-applied`. On a sequencer it is always 1, because
   * the coordinator needs the outcome of this attempt alone.
   */
  readonly attempt: number;
  /**
   * The client sent the attempt after this instant, so replicas must remember write ids at least that far back
   * (`refuseIfInconclusive`). undefined for internal writes, and until an upgrade has enabled the feature `attempts`.
   */
  readonly sentAfter?: Instant | undefined;
  /** An earlier attempt may have been applied, so look for it. Unlike `attempt`, it is accurate on a sequencer. */
  readonly isRetry?: boolean | undefined;
  readonly durability: Durability;
  readonly preferenceList: readonly NodeId[];
  readonly extra: number;
  readonly r: number;
  readonly w: number;
  /** The client did not set W, so a sequencer takes the bucket's from its own configuration. */
  readonly usesBucketW?: boolean;
  readonly deadline: Deadline;
  /** Set if the bucket is replicated to or from another cluster (the other site). */
  readonly mirror?: Mirror | undefined;
  /** This write was received from the other site, not from a client. */
  readonly isMirrored?: boolean;
}

/** The result of a successful write. */
export interface Written {
  readonly version: VersionIdentity;
  readonly acked: number;
  /** Another attempt created the version. */
  readonly isReplay?: true | undefined;
}

/** What {@link replicate} is to send. */
export interface Replicated {
  readonly record: KvRecord;
  /** The timestamp of this write. The record may contain a newer version that superseded it. */
  readonly timestamp: HlcTimestamp;
  /** A `repair` carries data that other replicas already have, so some limits on `client` writes do not apply. */
  readonly purpose: ReplicaWrite["purpose"];
  /**
   * Receives the local replica's response, however late. A `siblings` sequencer keeps the key locked until then,
   * because the key's next write must find this version on its disk. The local write is sent first: if sends to other
   * replicas fail immediately, the round may end before the rest are sent.
   */
  readonly watchLocalWrite?: ((response: Promise<ReplicaResponse<"applied">>) => void) | undefined;
  /** Lets a client write share its messages with others. */
  readonly shared?: SharedWrites | undefined;
}

/** The write phase of one key, as it is shared with others. */
interface KeyWrite extends KeyQuorum<"applied">, Pick<Replicated, "record" | "watchLocalWrite"> {
  readonly key: RecordKey;
}

/** The write phases of the client writes that start together, by their durability. */
export type SharedWrites = Readonly<
  Record<Durability, SharedRounds<KeyWrite & KeyRound<"applied">, "applied">>
>;

export function sharedWrites(modules: RoundModules): SharedWrites {
  const roundsOf = (durability: Durability): SharedWrites[Durability] =>
    new SharedRounds<KeyWrite & KeyRound<"applied">, "applied">(
      sharedWritePhase({ durability }, modules),
      modules,
    );
  return { sync: roundsOf("sync"), async: roundsOf("async") };
}

/** Either all writes of one round have a `watchLocalWrite`, or none does. */
export function sharedWritePhase(
  { durability, isMirrored }: Pick<WritePlan, "durability" | "isMirrored">,
  modules: RoundModules,
): SharedPhase<KeyWrite, "applied"> {
  return {
    name: "write",
    send({ node, replica, deadline, span }, writes, onResponse) {
      if (node !== modules.replicas.self || writes[0]?.watchLocalWrite === undefined)
        return replica.writeMany({ writes, durability, isMirrored }, deadline, onResponse, span);
      // The local write has no deadline, and each key's watcher gets its response even if the round has ended.
      const local = new Promise<GroupResponse<"applied">>((resolve) => {
        replica.writeMany({ writes, durability }, NO_DEADLINE, (response) => {
          resolve(response);
          onResponse(response);
        });
      });
      writes.forEach(({ watchLocalWrite }, at) =>
        watchLocalWrite?.(local.then((all) => responseAt(all, at))),
      );
    },
  };
}

/**
 * Sends the record to all replicas in `order`, and waits for W acknowledgements at the plan's durability.
 *
 * @returns the number of acknowledgements, not counting the extra replicas of a moving partition
 * @throws KvError `write-unavailable` or `no-space` if provably nothing was applied, otherwise `write-unknown`
 */
export async function replicate(
  plan: WritePlan,
  order: readonly NodeId[],
  replicated: Replicated,
  modules: RoundModules,
): Promise<number> {
  const { key, deadline, preferenceList } = plan;
  const { record, timestamp, watchLocalWrite, shared } = replicated;
  const quorum = new WriteQuorum({ replicas: order, needed: writesNeeded(plan) });
  const sharedResult = shared?.[plan.durability].run({
    preferenceList,
    first: order.length,
    quorum,
    deadline,
    bytes: record.bytes.length,
    key,
    record,
    watchLocalWrite,
  });
  // undefined: nothing has been sent, and the write needs its own round, as when it is large or no other has joined it.
  let result = sharedResult && (await sharedResult);
  if (result === undefined) {
    const round = writeRound(plan, { order, quorum, replicated }, modules);
    result = { end: await round.run(), failed: round.requests };
  }
  if (result.end === "met") return withoutExtra(quorum.acked, plan);
  throw replicationFailure(plan, { ...result, quorum, timestamp });
}

function writeRound(
  { key, deadline, durability }: WritePlan,
  {
    order,
    quorum,
    replicated: { record, purpose, watchLocalWrite },
  }: { order: readonly NodeId[]; quorum: WriteQuorum; replicated: Replicated },
  modules: RoundModules,
): Round<"applied"> {
  const { self } = modules.replicas;
  const local = modules.replicas.of(self);
  const replicas =
    watchLocalWrite === undefined ? order : [self, ...order.filter((node) => node !== self)];
  // Fault injection for the simulator.
  let sendsLeft = modules.buggify("write-reaches-one-replica") ? 1 : order.length;
  return new Round<"applied">(
    {
      name: "write",
      replicas,
      first: replicas.length,
      quorum,
      deadline,
      send: (replica, onResponse, span) => {
        sendsLeft -= 1;
        if (sendsLeft < 0) return;
        const write = { key, record, durability, purpose };
        if (watchLocalWrite === undefined || replica !== local) {
          return replica.write(write, deadline.at, onResponse, span);
        }
        watchLocalWrite(writeLocally(replica, write, onResponse, span));
      },
    },
    modules,
  );
}

/** Writes without a deadline. The response goes to the round, and through the promise to `watchLocalWrite`. */
function writeLocally(
  local: PeerHandler,
  write: ReplicaWrite,
  onResponse: OnResponse<"applied">,
  span: Span | undefined,
): Promise<ReplicaResponse<"applied">> {
  return new Promise((resolve) => {
    const respond: OnResponse<"applied"> = (response) => {
      resolve(response);
      onResponse(response);
    };
    local.write(write, NO_DEADLINE, respond, span);
  });
}

/** The error of a write phase that did not meet its quorum. */
export function replicationFailure(
  plan: WritePlan,
  {
    end,
    failed,
    quorum,
    timestamp,
  }: KeyResult & { readonly quorum: WriteQuorum; readonly timestamp: HlcTimestamp },
): KvError {
  const { acked, isOutOfSpace } = quorum;
  const needed = writesNeeded(plan);
  const detail = quorumFailure(end, { acked, needed, did: "acknowledged the write" }, failed);
  return writeFailure(plan, {
    outcome: quorum.failedOutcome(),
    needed,
    acked,
    isOutOfSpace,
    timestamp,
    detail,
  });
}

/**
 * Rejects a write up front if fewer than W replicas are connected. Sending it anyway would leave its outcome unknown.
 *
 * @throws KvError `write-unavailable`
 */
export function checkConnected(plan: WritePlan, modules: Pick<RoundModules, "replicas">): void {
  const failure = connectionFailure(plan, modules);
  if (failure !== undefined) throw writeFailure(plan, failure);
}

/** @returns undefined if at least W replicas are connected */
export function connectionFailure(
  plan: Pick<WritePlan, "extra" | "preferenceList" | "w">,
  { replicas }: Pick<RoundModules, "replicas">,
): WriteFailureFacts | undefined {
  const { preferenceList } = plan;
  const w = writesNeeded(plan);
  const absent = preferenceList.filter((node) => !replicas.isConnected(node));
  const connected = preferenceList.length - absent.length;
  if (connected >= w) return undefined;
  return {
    outcome: "not-applied",
    needed: w,
    acked: 0,
    detail: `${connected} of ${w} required replicas are connected (not ${absent.join(", ")}); nothing was written`,
  };
}

interface WriteFailureFacts {
  readonly outcome: "not-applied" | "unknown";
  readonly needed: number;
  readonly acked: number;
  readonly detail: string;
  readonly isOutOfSpace?: boolean;
  readonly timestamp?: HlcTimestamp;
  readonly cause?: unknown;
}

/** The error of a failed write. An earlier attempt may have been applied even if this one provably was not. */
export function writeFailure({ attempt, identity }: WritePlan, facts: WriteFailureFacts): KvError {
  const { outcome, needed, acked, timestamp: stamp, cause } = facts;
  const data = { needed, acked, writeId: identity.writeId, ...(stamp !== undefined && { stamp }) };
  if (outcome === "not-applied" && attempt === 1) {
    const code = facts.isOutOfSpace === true ? "no-space" : "write-unavailable";
    return new KvError(code, facts.detail, data, { cause });
  }
  const earlier = outcome === "unknown" ? "" : "; an earlier attempt may have been applied";
  return new KvError("write-unknown", facts.detail + earlier, data, { cause });
}
