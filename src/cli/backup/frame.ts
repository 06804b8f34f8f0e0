import { plainMember } from "./compression.ts";

/**
 * A backup is one gzip file of JSON lines, so that any tool can read it: a first line that names the format, the rows in
 * blocks, the manifest, and a last line of fixed length that says where the manifest stands.
 *
 *   [begin][block][block]…[manifest][end]
 */
export const BEGIN = plainMember('{"quorate":"backup"}\n');

const END_TEXT_LENGTH = 160;
export const END_BYTES = plainMember(" ".repeat(END_TEXT_LENGTH)).length;
/** Before the text of a plain gzip member, and behind it. */
const [HEAD_BYTES, TAIL_BYTES] = [15, 8];

/** Where packed bytes stand, and what they are. */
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
