import { hex, latin1 } from "../../encoding/bytes.ts";
import { ACTOR_BYTES } from "../../causal/causal-context.ts";
import { ByteReader, ByteWriter } from "../../encoding/codec.ts";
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
const LAST_ACTOR = "\xff".repeat(ACTOR_BYTES);
export const BALLOT_BYTES = TIMESTAMP_BYTES + ACTOR_BYTES;
/** Below every ballot: nothing was promised, or nothing accepted. */
export const NO_BALLOT = "\0".repeat(BALLOT_BYTES) as Ballot;

export function ballotOf({ timestamp, actor }: Dot): Ballot {
  const writer = new ByteWriter(BALLOT_BYTES);
  writer.u64(timestamp);
  writer.hex(actor);
  return readBallot(new ByteReader(writer.written()));
}

export function dotOfBallot(ballot: Ballot): Dot {
  const bytes = latin1(ballot);
  const timestamp = new ByteReader(bytes).u64() as HlcTimestamp;
  return { timestamp, actor: hex(bytes.subarray(8)) as ActorId };
}

export function timestampOfBallot(ballot: Ballot): HlcTimestamp {
  let timestamp = 0;
  for (let at = 0; at < TIMESTAMP_BYTES; at++) timestamp = timestamp * 256 + ballot.charCodeAt(at);
  return timestamp as HlcTimestamp;
}

/** The highest ballot with this timestamp. */
export function lastBallotAt(timestamp: HlcTimestamp): Ballot {
  return (timestampText(timestamp) + LAST_ACTOR) as Ballot;
}

/** The same proposer's next ballot. */
export function ballotAfter(ballot: Ballot): Ballot {
  return (timestampText(timestampOfBallot(ballot) + 1) + ballot.slice(TIMESTAMP_BYTES)) as Ballot;
}

/** Avoids a buffer, because every vote and every read computes a ballot. */
function timestampText(timestamp: number): string {
  return u32Text(Math.floor(timestamp / 2 ** 32)) + u32Text(timestamp >>> 0);
}

function u32Text(value: number): string {
  return String.fromCharCode(
    value >>> 24,
    (value >>> 16) & 0xff,
    (value >>> 8) & 0xff,
    value & 0xff,
  );
}

export function writeBallot(writer: ByteWriter, ballot: Ballot): void {
  writer.text(ballot);
}

/**
 * Takes a quarter of the time of `reader.text`, which matters because a `strong` write decodes about twenty ballots.
 *
 * @throws DecodeError
 */
export function readBallot(reader: ByteReader): Ballot {
  const { at, source } = reader;
  reader.skip(BALLOT_BYTES);
  const byte = (offset: number): number => source[at + offset] ?? 0;
  // oxfmt-ignore
  return String.fromCharCode(
    byte(0), byte(1), byte(2), byte(3), byte(4), byte(5), byte(6), byte(7), byte(8), byte(9),
    byte(10), byte(11), byte(12), byte(13), byte(14), byte(15), byte(16), byte(17), byte(18), byte(19),
  ) as Ballot;
}
