import type { ReplicaResponse, Failure } from "../response.ts";
import { copyBytes } from "../encoding/bytes.ts";
import { ByteReader, type ByteWriter } from "../encoding/codec.ts";
import type { RecordKey } from "../record-key.ts";
import { readBallot, writeBallot, type Ballot } from "../version/strong/ballot.ts";
import { recordOf } from "../version/record.ts";
import type { StrongRecord } from "../version/strong/strong-record.ts";
import { asRegister } from "../version/strong/strong.ts";

/** A replica's response to a prepare or accept request for a `strong` key. */
export type Vote =
  /** Stored and synced. `record` comes only with a promise: what the replica had accepted by then. */
  | {
      readonly kind: "granted";
      readonly record: StrongRecord | undefined;
      /** An upper bound on the rest of the record's lease. Every node that can read a lease can read this too. */
      readonly leaseLeftMs?: number | undefined;
    }
  /** The replica has promised this higher ballot to another proposal. */
  | { readonly kind: "outbid"; readonly promised: Ballot };

const VOTE_GRANTED = 3;
const VOTE_PREEMPTED = 5;
const VOTE_GRANTED_WITH_LEASE = 6;

export function encodeVote(writer: ByteWriter, vote: Vote): void {
  if (vote.kind === "outbid") {
    writer.u8(VOTE_PREEMPTED);
    return writeBallot(writer, vote.promised);
  }
  writer.u8(vote.leaseLeftMs === undefined ? VOTE_GRANTED : VOTE_GRANTED_WITH_LEASE);
  if (vote.leaseLeftMs !== undefined) writer.u64(Math.ceil(vote.leaseLeftMs));
  if (vote.record !== undefined) writer.bytes(vote.record.bytes);
}

/** @throws DecodeError; the request's outcome then counts as unknown */
export function decodeVote(
  payload: Uint8Array,
  key: RecordKey,
  decodeFailure: (reader: ByteReader, kind: number) => Failure,
): ReplicaResponse<Vote> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind === VOTE_GRANTED) {
    return { kind: "ok", value: { kind: "granted", record: lastRegister(reader, key) } };
  }
  if (kind === VOTE_GRANTED_WITH_LEASE) {
    const leaseLeftMs = reader.u64();
    return {
      kind: "ok",
      value: { kind: "granted", record: lastRegister(reader, key), leaseLeftMs },
    };
  }
  if (kind !== VOTE_PREEMPTED) return decodeFailure(reader, kind);
  const promised = readBallot(reader);
  reader.finish();
  return { kind: "ok", value: { kind: "outbid", promised } };
}

/** Reads the register at the end of a message; undefined: there is none. @throws DecodeError */
export function lastRegister(reader: ByteReader, key: RecordKey): StrongRecord | undefined {
  return reader.ended ? undefined : asRegister(recordOf(key, copyBytes(reader.rest())));
}
