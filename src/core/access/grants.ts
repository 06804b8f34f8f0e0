import { utf8 } from "../encoding/bytes.ts";
import { KvError, excerpt } from "../errors.ts";
import { isBucketName, KEY_BYTES_MAX, type BucketName } from "../ids.ts";

/**
 * The right to read, or to read and write, the keys of a bucket that begin with a prefix: `read:config`,
 * `write:carts/acme/`. The prefix is everything after the first slash, and matches a key's bytes as UTF-8.
 *
 * It stays text, because every change of the cluster configuration parses and serialises up to 100,000 of them.
 */
export type Grant = string & { readonly __brand: "Grant" };

export type Access = "read" | "write";

export interface GrantParts {
  readonly access: Access;
  readonly bucket: BucketName;
  /** Empty for the whole bucket. */
  readonly prefix: string;
}

/** A UTF-16 code unit takes at most this many bytes in UTF-8. */
const UNIT_BYTES_MAX = 3;
/** Control characters would let a grant disguise itself in a terminal, and lone surrogates have no bytes. */
const UNPRINTABLE = /[\p{Cc}\p{Cs}]/u;

/** @throws KvError `option-invalid` */
export function parseGrant(text: unknown): Grant {
  const problem = typeof text === "string" ? problemOf(text) : "it must be a string";
  if (problem === undefined) return text as Grant;
  const shown = typeof text === "string" ? text : String(JSON.stringify(text));
  throw new KvError("option-invalid", `${excerpt(shown)} is not a grant: ${problem}`);
}

export function partsOf(grant: Grant): GrantParts {
  const [colon, slash] = [grant.indexOf(":"), grant.indexOf("/")];
  return {
    access: accessOf(grant),
    bucket: grant.slice(colon + 1, slash < 0 ? undefined : slash) as BucketName,
    prefix: slash < 0 ? "" : grant.slice(slash + 1),
  };
}

export function accessOf(grant: Grant): Access {
  return grant.startsWith("write:") ? "write" : "read";
}

export function bucketGrant(access: Access, bucket: BucketName): Grant {
  return `${access}:${bucket}` as Grant;
}

/** Whether the prefix may end within a name: `acme` also matches the keys of `acme-corp/`. */
export function hasOpenPrefix(grant: Grant): boolean {
  return grant.includes("/") && !/[/:]$/.test(grant);
}

function problemOf(text: string): string | undefined {
  if (!text.startsWith("read:") && !text.startsWith("write:"))
    return "use read:BUCKET or write:BUCKET, optionally followed by /PREFIX";
  const { bucket, prefix } = partsOf(text as Grant);
  if (!isBucketName(bucket)) return `${excerpt(bucket)} is not a bucket name`;
  // After `write:carts/$TENANT` with an empty variable, the tenant would have every key.
  if (prefix === "" && text.endsWith("/"))
    return "its prefix is empty; to grant the whole bucket, omit the slash";
  if (UNPRINTABLE.test(prefix)) return "its prefix has a control character, or is not Unicode";
  if (prefix.length * UNIT_BYTES_MAX > KEY_BYTES_MAX && utf8(prefix).length > KEY_BYTES_MAX)
    return `its prefix is longer than the longest key, ${KEY_BYTES_MAX} bytes`;
  return undefined;
}
