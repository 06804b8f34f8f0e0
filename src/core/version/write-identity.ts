import { latin1 } from "../encoding/bytes.ts";
import { hash32, hash64 } from "../encoding/hash.ts";
import type { WriteId } from "../ids.ts";
import type { Content } from "./version.ts";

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
  /** undefined: a delete. */
  readonly content: Content | undefined;
  readonly ttlSeconds: number | undefined;
}): WriteIdentity {
  const { writeId, content, ttlSeconds } = write;
  const { contentType, contentEncoding } = content ?? {};
  const about = [
    content === undefined ? "delete" : "put",
    contentType,
    contentEncoding,
    ttlSeconds,
  ];
  const seed = hash32(latin1(JSON.stringify(about)));
  return {
    writeId,
    idHash: hash64(writeId) as WriteIdHash,
    contentHash: content === undefined ? seed : hash32(content.value, seed),
  };
}
