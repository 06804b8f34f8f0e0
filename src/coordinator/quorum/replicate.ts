import { withoutExtra, writesNeeded } from "../../core/buckets/quorum-sizes.ts";
import { responseAt, type GroupResponse, type ReplicaResponse } from "../../core/response.ts";
import type { Durability } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { WriteQuorum } from "../../core/quorum/write-quorum.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { VersionIdentity } from "../../core/version/version.ts";
import type { ReplicaWrite } from "../../ports/peer-handler.ts";
import type { RoundModules } from "../engine/engine.ts";
import type { Phase } from "../engine/phase.ts";
import { Round } from "../engine/round.ts";
import type { RoutedWrite } from "./write-plan.ts";

// The write phase of `lww` and `siblings` writes, and the errors that the writes of all modes share.

/** For the local write of a `siblings` sequencer: see `watchLocalWrite`. */
const NO_DEADLINE = Number.POSITIVE_INFINITY;

export interface Written {
  readonly version: VersionIdentity;
  readonly acked: number;
  /** Of an `lww` write: when the version expires, in Unix milliseconds. */
  readonly expiresAt?: number | undefined;
  /** Another attempt created the version. */
  readonly isReplay?: true | undefined;
}

/** What a {@link replicate} sends. */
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
  /** Replaces the usual requests to the replicas. */
  readonly phase?: WritePhase | undefined;
}

type KeyWrite = ReplicaWrite & Pick<Replicated, "timestamp" | "watchLocalWrite">;
export type WritePhase = Phase<KeyWrite, "applied">;

/** What all write phases have in common. They differ in the requests that they send. */
export const WRITE = { name: "write", sendsAtOnce: true, storesVersion: true } as const;

function clientWrites(durability: Durability): WritePhase {
  return {
    ...WRITE,
    send: ({ replica, deadline, span }, write, onResponse) =>
      replica.write(write, deadline, onResponse, span),
    sendMany: ({ replica, deadline, span }, writes, onResponse) =>
      replica.writeMany({ writes, durability }, deadline, onResponse, span),
  };
}

/** The local write has no deadline, and each key's watcher gets its response even if the round has ended. */
function sequencerWrites(durability: Durability): WritePhase {
  return {
    ...WRITE,
    send({ isLocal, replica, deadline, span }, write, onResponse) {
      if (!isLocal) return replica.write(write, deadline, onResponse, span);
      const local = new Promise<ReplicaResponse<"applied">>((resolve) => {
        replica.write(write, NO_DEADLINE, both(resolve, onResponse), span);
      });
      write.watchLocalWrite?.(local);
    },
    sendMany({ isLocal, replica, deadline, span }, writes, onResponse) {
      if (!isLocal) return replica.writeMany({ writes, durability }, deadline, onResponse, span);
      const local = new Promise<GroupResponse<"applied">>((resolve) => {
        replica.writeMany({ writes, durability }, NO_DEADLINE, both(resolve, onResponse), span);
      });
      writes.forEach(({ watchLocalWrite }, at) =>
        watchLocalWrite?.(local.then((all) => responseAt(all, at))),
      );
    },
  };
}

function both<T>(first: (value: T) => void, second: (value: T) => void): (value: T) => void {
  return (value) => {
    first(value);
    second(value);
  };
}

const CLIENT_WRITES = { sync: clientWrites("sync"), async: clientWrites("async") } as const;
export const SEQUENCER_WRITES = {
  sync: sequencerWrites("sync"),
  async: sequencerWrites("async"),
} as const;

/**
 * Sends the record to all replicas, and waits for W acknowledgements at the plan's durability.
 *
 * @returns the number of acknowledgements, not counting the extra replicas of a moving partition
 * @throws KvError `write-unavailable` or `no-space` if provably nothing was applied, otherwise `write-unknown`
 */
export async function replicate(
  plan: RoutedWrite,
  { phase, purpose, record, timestamp, watchLocalWrite }: Replicated,
  { engine }: Pick<RoundModules, "engine">,
): Promise<number> {
  const { opContext, key, preferenceList: replicas } = plan;
  const { durability } = plan.write;
  const phases = watchLocalWrite === undefined ? CLIENT_WRITES : SEQUENCER_WRITES;
  // Replicas take a tombstone in a message with several keys for part of a bulk delete, and do not cache it.
  const isLoneDelete = record.mode === "lww" && record.isDeleted && opContext.batch === undefined;
  const round = new Round({
    phase: phase ?? phases[durability],
    item: { key, record, durability, purpose, timestamp, watchLocalWrite },
    // The request for several keys carries only client writes.
    sharedKey: purpose === "client" && !isLoneDelete ? key : undefined,
    bytes: record.bytes.length,
    replicas,
    quorum: new WriteQuorum({ replicas, needed: writesNeeded(plan) }),
    opContext,
  });
  const end = await engine.run(round);
  const { acked, isOutOfSpace } = round.quorum;
  if (end === "met") return withoutExtra(acked, plan);
  const needed = writesNeeded(plan);
  throw writeFailure(plan, {
    outcome: round.quorum.failedOutcome(),
    needed,
    acked,
    isOutOfSpace,
    timestamp,
    detail: round.describeFailure({ acked, needed }, "acknowledged the write"),
  });
}

/**
 * Rejects a write up front if fewer than W replicas are connected. Sending it anyway would leave its outcome unknown.
 *
 * @throws KvError `write-unavailable`
 */
export function checkConnected(
  plan: RoutedWrite,
  { replicas }: Pick<RoundModules, "replicas">,
): void {
  const { preferenceList } = plan;
  const w = writesNeeded(plan);
  let connected = 0;
  for (const node of preferenceList) if (replicas.isConnected(node)) connected += 1;
  if (connected >= w) return;
  const absent = preferenceList.filter((node) => !replicas.isConnected(node));
  throw writeFailure(plan, {
    outcome: "not-applied",
    needed: w,
    acked: 0,
    detail: `${connected} of ${w} required replicas are connected (not ${absent.join(", ")}); nothing was written`,
  });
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
export function writeFailure({ attempt, write }: RoutedWrite, facts: WriteFailureFacts): KvError {
  const { outcome, needed, acked, timestamp: stamp, cause } = facts;
  const data = {
    needed,
    acked,
    writeId: write.identity.writeId,
    ...(stamp !== undefined && { stamp }),
  };
  if (outcome === "not-applied" && attempt === 1) {
    const code = facts.isOutOfSpace === true ? "no-space" : "write-unavailable";
    return new KvError(code, facts.detail, data, { cause });
  }
  const earlier = outcome === "unknown" ? "" : "; an earlier attempt may have been applied";
  return new KvError("write-unknown", facts.detail + earlier, data, { cause });
}
