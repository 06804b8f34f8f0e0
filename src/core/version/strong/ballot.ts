import { ACTOR_BYTES } from "../../encoding/actor.ts";
import { ByteWriter, type ByteReader } from "../../encoding/codec.ts";
import type { HlcTimestamp } from "../../hlc.ts";
import type { ActorId } from "../../ids.ts";
import type { Dot } from "../dot.ts";

/**
 * The Paxos ballot of one proposal for a `strong` key: an HLC timestamp and the proposer's actor id, so no two
 * proposals for a key have the same ballot. Its 20 bytes, one character each, sort like these pairs, so ballots are
 * compared with `<`.
 */
export type Ballot = string & { readonly __brand: "Ballot" };

const TIMESTAMP_BYTES = 8;
const LAST_ACTOR = "ff".repeat(ACTOR_BYTES) as ActorId;
export const BALLOT_BYTES = TIMESTAMP_BYTES + ACTOR_BYTES;
/** Below every ballot: nothing was promised, or nothing accepted. */
export const NO_BALLOT = "\0".repeat(BALLOT_BYTES) as Ballot;

/** Where a ballot is assembled. Joined strings would have to be copied again by the first comparison. */
const SCRATCH = new ByteWriter(BALLOT_BYTES);

export function ballotOf({ timestamp, actor }: Dot): Ballot {
  SCRATCH.clear();
  SCRATCH.u64(timestamp);
  SCRATCH.hex(actor);
  return ballotAt(SCRATCH.source, 0);
}

export function timestampOfBallot(ballot: Ballot): HlcTimestamp {
  let timestamp = 0;
  for (let at = 0; at < TIMESTAMP_BYTES; at++) timestamp = timestamp * 256 + ballot.charCodeAt(at);
  return timestamp as HlcTimestamp;
}

export function lastBallotAt(timestamp: HlcTimestamp): Ballot {
  return ballotOf({ timestamp, actor: LAST_ACTOR });
}

/** The same proposer's next ballot. */
export function ballotAfter(ballot: Ballot): Ballot {
  const timestamp = timestampOfBallot(ballot) + 1;
  SCRATCH.clear();
  SCRATCH.u64(timestamp);
  for (let at = TIMESTAMP_BYTES; at < BALLOT_BYTES; at++) SCRATCH.u8(ballot.charCodeAt(at));
  return ballotAt(SCRATCH.source, 0);
}

export function writeBallot(writer: ByteWriter, ballot: Ballot): void {
  writer.text(ballot);
}

/** @throws DecodeError */
export function readBallot(reader: ByteReader): Ballot {
  const { at, source } = reader;
  reader.skip(BALLOT_BYTES);
  return ballotAt(source, at);
}

/** Faster than `reader.text`, which matters because a `strong` write decodes about twenty ballots. */
function ballotAt(source: Uint8Array, at: number): Ballot {
  const byte = (offset: number): number => source[at + offset] ?? 0;
  // oxfmt-ignore
  return String.fromCharCode(
    byte(0), byte(1), byte(2), byte(3), byte(4), byte(5), byte(6), byte(7), byte(8), byte(9),
    byte(10), byte(11), byte(12), byte(13), byte(14), byte(15), byte(16), byte(17), byte(18), byte(19),
  ) as Ballot;
}
