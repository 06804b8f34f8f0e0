import { latin1 } from "../encoding/bytes.ts";
import { hash32, hash64 } from "../encoding/hash.ts";
import type { WriteId } from "../ids.ts";
import type { Update } from "./update.ts";
import { ttlMsOf, type Content, type Version } from "./version.ts";

/** 64 bits of a write id's hash, 16 hex digits. */
export type WriteIdHash = string & { readonly __brand: "WriteIdHash" };

/**
 * Identifies a write, so that a retry of it is recognised: its write id, and the two hashes that records keep of it in
 * their list of recent writes.
 */
export interface WriteIdentity {
  readonly writeId: WriteId;
  readonly idHash: WriteIdHash;
  /**
   * 32-bit hash of all that the client asked to be stored. It distinguishes a retry from an id that was used
   * twice by mistake. A client that forges a match deceives only itself.
   */
  readonly contentHash: number;
}

interface Write {
  readonly writeId: WriteId;
  /** undefined: a delete, or an `update` (a TTL renewal or an increment), which carries no value. */
  readonly content: Content | undefined;
  readonly ttlSeconds: number | undefined;
  readonly keepTtl?: boolean | undefined;
  readonly isPermanent?: boolean | undefined;
  readonly update?: Update | undefined;
}

/** Precomputed results of {@link seedOf} for the most common puts, by content type. */
const PUT_SEEDS: ReadonlyMap<string | undefined, number> = new Map(
  [undefined, "application/octet-stream", "application/json", "text/plain; charset=utf-8"].map(
    (contentType) => [contentType, hashOfFields(["put", contentType, undefined, undefined])],
  ),
);

export function writeIdentity(write: Write): WriteIdentity {
  const { writeId, content } = write;
  const seed = seedOf(write);
  return {
    writeId,
    idHash: writeIdHash(writeId),
    contentHash: content === undefined ? seed : hash32(content.value, seed),
  };
}

/**
 * The hash of all that the client asked for, except the value. The TTL is rounded up to whole seconds, as in the
 * hashes that replicas have stored. Otherwise a retry could get another hash than its first attempt.
 */
function seedOf({ content, isPermanent, keepTtl, ttlSeconds, update }: Write): number {
  const isPlainPut =
    content !== undefined &&
    keepTtl !== true &&
    isPermanent !== true &&
    (content.contentEncoding ?? ttlSeconds ?? update) === undefined;
  const precomputed = isPlainPut ? PUT_SEEDS.get(content.contentType) : undefined;
  if (precomputed !== undefined) return precomputed;
  const wholeTtlSeconds =
    ttlSeconds === undefined ? undefined : Math.ceil(ttlMsOf(ttlSeconds) / 1_000);
  return hashOfFields([
    keepTtl === true ? "put-keeping-ttl" : operationOf(content, update),
    content?.contentType,
    content?.contentEncoding,
    isPermanent === true ? "none" : wholeTtlSeconds,
  ]);
}

/** The kind of write. For an update, it includes the fields that are the same in all of its attempts. */
function operationOf(content: Content | undefined, update: Update | undefined): unknown {
  if (update === undefined) return content === undefined ? "delete" : "put";
  const { kind } = update;
  return kind === "touch" ? [kind] : [kind, update.delta, update.min, update.max];
}

function hashOfFields(fields: readonly unknown[]): number {
  return hash32(latin1(JSON.stringify(fields)));
}

/**
 * A substitute for `contentHash`, for a sibling that is still stored but no longer in its record's list of recent
 * writes. A retry of that write is then recognised by this hash, which can be computed from the version alone. It
 * leaves out the TTL, because a version stores only its expiry. Its bits are inverted, so that it is not taken for the
 * `contentHash` of a write without a TTL.
 */
export function unlistedHashOf(write: Pick<Version, "writeId" | "content">): number {
  const { writeId, content } = write;
  return ~writeIdentity({ writeId, content, ttlSeconds: undefined }).contentHash >>> 0;
}

export function writeIdHash(writeId: Version["writeId"]): WriteIdHash {
  return hash64(writeId) as WriteIdHash;
}
