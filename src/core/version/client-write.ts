import type { Durability } from "../buckets/bucket.ts";
import type { CausalContext } from "../causal/vector-clock.ts";
import type { WriteId } from "../ids.ts";
import type { Condition } from "./strong/condition.ts";
import type { Update } from "./update.ts";
import type { Content } from "./version.ts";
import { writeIdentity, type WriteIdentity } from "./write-identity.ts";

/** What a write does to its key. No field is optional, so that whatever parses or builds one must name them all. */
export interface WriteFields {
  /** undefined deletes, unless there is an `update`: a tombstone is written. */
  readonly content: Content | undefined;
  /** Strong buckets only, and without `content`. A touch fails with `key-not-found` if the key has no value. */
  readonly update: Update | undefined;
  /**
   * Seconds until the version expires, rounded to milliseconds. Defaults to the bucket's, except in a touch, where
   * undefined removes the TTL. Not for deletes.
   */
  readonly ttlSeconds: number | undefined;
  /** Strong buckets only: a put keeps the expiry of the key's value, if there is one, instead of setting a TTL. */
  readonly keepTtl: boolean | undefined;
  /** Only for a put without `ttlSeconds`: the bucket's default TTL does not apply. */
  readonly isPermanent: boolean | undefined;
  /** Only for a put with `ttlSeconds`: the TTL ends by this time, in Unix milliseconds. */
  readonly expiresBy: number | undefined;
  /** Not for `lww` buckets. Set by the quota check: fail with `quota-exceeded` if the key would count for more bytes. */
  readonly mustNotGrow: boolean | undefined;
}

/** What the coordinator works out from the request. */
interface AttemptFields {
  readonly durability: Durability;
  /** Siblings buckets only. undefined: the client sent none. */
  readonly context: CausalContext | undefined;
  /** Strong buckets only. */
  readonly condition: Condition | undefined;
  /**
   * The client sent this attempt after this instant of the local monotonic clock. Replicas remember write ids for a
   * limited time, so an attempt that was delayed for longer could be applied twice. undefined for internal writes.
   */
  readonly sentAfter: number | undefined;
  /** Only with `sentAfter`: an earlier attempt may have been applied, so look for it. */
  readonly isRetry: boolean;
  /** The user's name, or "" if there are no users. undefined unless the bucket has a history. */
  readonly author?: string | undefined;
}

/** One attempt of a write. The coordinator builds it once, and it travels whole to the node that creates the version. */
export interface ClientWrite extends WriteFields, AttemptFields {
  readonly identity: WriteIdentity;
}

export function clientWriteOf(
  writeId: WriteId,
  fields: Partial<WriteFields>,
  { durability, context, condition, sentAfter, isRetry, author }: AttemptFields,
): ClientWrite {
  const { content, update, ttlSeconds, keepTtl, isPermanent, expiresBy, mustNotGrow } = fields;
  return {
    content,
    update,
    ttlSeconds,
    keepTtl,
    isPermanent,
    expiresBy,
    mustNotGrow,
    durability,
    context,
    condition,
    sentAfter,
    isRetry,
    author,
    identity: writeIdentity({ writeId, content, ttlSeconds, keepTtl, isPermanent, update }),
  };
}

/** For an operation that no client has sent as a write, such as a read that needs a proposal. */
export const PLAIN_ATTEMPT: AttemptFields = {
  durability: "sync",
  context: undefined,
  condition: undefined,
  sentAfter: undefined,
  isRetry: false,
};
