import { latin1 } from "../encoding/bytes.ts";
import { hash32, hash64 } from "../encoding/hash.ts";
import type { WriteId } from "../ids.ts";
import type { Update } from "./strong/update.ts";
import { ttlMsOf, type Content } from "./version.ts";

/** 64 bits of a write id's hash, 16 hex digits. */
export type WriteIdHash = string & { readonly __brand: "WriteIdHash" };

/** Identifies a write, so that a retry of it is recognised. */
export interface WriteIdentity {
  readonly writeId: WriteId;
  readonly idHash: WriteIdHash;
  /**
   * 32-bit hash of all that the client asked to be stored. It distinguishes a retry from an id that was used
   * twice by mistake. A client that forges a match deceives only itself.
   */
  readonly contentHash: number;
}

export function writeIdentity(write: {
  readonly writeId: WriteId;
  /** undefined: a delete or an update. */
  readonly content: Content | undefined;
  readonly ttlSeconds: number | undefined;
  readonly update?: Update | undefined;
}): WriteIdentity {
  const { writeId, content, ttlSeconds, update } = write;
  const { contentType, contentEncoding } = content ?? {};
  const about = [
    update === undefined ? (content === undefined ? "delete" : "put") : operandsOf(update),
    contentType,
    contentEncoding,
    // Rounded as for a sequencer of release 0.5.0, so that every sequencer recognises a retry.
    ttlSeconds === undefined ? undefined : Math.ceil(ttlMsOf(ttlSeconds) / 1_000),
  ];
  const seed = hash32(latin1(JSON.stringify(about)));
  return {
    writeId,
    idHash: hash64(writeId) as WriteIdHash,
    contentHash: content === undefined ? seed : hash32(content.value, seed),
  };
}

/** The fields of an update that are the same in all of its attempts. */
function operandsOf(update: Update): readonly unknown[] {
  const { kind } = update;
  return kind === "touch" ? [kind] : [kind, update.delta, update.min, update.max];
}
