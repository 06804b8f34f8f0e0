import { plainMember } from "./compression.ts";

/**
 * A backup is gzipped JSON Lines, so that standard tools can read it: a header line that names the format, the rows in
 * blocks, the manifest, and a fixed-length trailer line with the position of the manifest.
 *
 *   [begin][block][block]…[manifest][end]
 */
export const BEGIN = plainMember('{"quorate":"backup"}\n');

const END_TEXT_LENGTH = 160;
export const END_BYTES = plainMember(" ".repeat(END_TEXT_LENGTH)).length;
/** Bytes before and after the text of an uncompressed gzip member. */
const [HEAD_BYTES, TAIL_BYTES] = [15, 8];

/** The position, length and checksum of compressed bytes in the file. */
export interface Place {
  readonly at: number;
  readonly bytes: number;
  /** As hex. */
  readonly sha256: string;
}

export function endOf(manifest: Place): Buffer {
  return plainMember(`${JSON.stringify({ manifest }).padEnd(END_TEXT_LENGTH - 1)}\n`);
}

const MANIFEST = /^\{"manifest":\{"at":(\d+),"bytes":(\d+),"sha256":"([0-9a-f]{64})"\}\} *\n$/;

/** @returns undefined when these bytes are not the end of a backup */
export function manifestPlace(end: Buffer): Place | undefined {
  const text = end.subarray(HEAD_BYTES, -TAIL_BYTES).toString("latin1");
  const [, at, bytes, sha256] = MANIFEST.exec(text) ?? [];
  if (sha256 === undefined) return undefined;
  const place = { at: Number(at), bytes: Number(bytes), sha256 };
  return endOf(place).equals(end) ? place : undefined;
}
