import { KvError, excerpt } from "./errors.ts";

/**
 * Branded identifiers. Text from outside becomes one only through its `parse…` or `is…` function, so a value of
 * the type is known to be valid.
 */
export type NodeId = string & { readonly __brand: "NodeId" };
export type ClusterId = string & { readonly __brand: "ClusterId" };
export type Zone = string & { readonly __brand: "Zone" };
export type BucketName = string & { readonly __brand: "BucketName" };
/**
 * The identity under which a node creates versions, as 24 hex digits: its data directory's random 64-bit id, and a
 * 32-bit generation that tells the directory's successive actors apart.
 */
export type ActorId = string & { readonly __brand: "ActorId" };
/** The idempotency key of one logical write, the same on every attempt. */
export type WriteId = string & { readonly __brand: "WriteId" };
/** 1 to {@link KEY_BYTES_MAX} bytes, any bytes. */
export type Key = Uint8Array & { readonly __brand: "Key" };

export const KEY_BYTES_MAX = 1024;
export const BUCKET_NAME_LENGTH_MAX = 63;
export const WRITE_ID_LENGTH_MAX = 64;
/** Length of the random cluster identity. It distinguishes clusters that have the same `ClusterId`, a chosen name. */
export const IDENTITY_BYTES = 8;

// `BUCKET_NAME` and `WRITE_ID` repeat the length limits above, so change them together.
const NODE_ID = /^[a-z0-9][a-z0-9-]{0,30}$/;
const CLUSTER_ID = /^[a-z0-9][a-z0-9-]{0,62}$/;
const ZONE = /^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$/;
const BUCKET_NAME = /^[a-z0-9][a-z0-9._-]{0,62}$/;
const ACTOR_ID = /^[0-9a-f]{24}$/;
const WRITE_ID = /^[A-Za-z0-9._:-]{1,64}$/;

export function isNodeId(text: string): text is NodeId {
  return NODE_ID.test(text);
}

export function parseNodeId(text: string): NodeId {
  if (!isNodeId(text)) {
    throw new KvError(
      "option-invalid",
      `${excerpt(text)} is not a node id: use 1 to 31 characters (lower-case letters, digits and hyphens), starting with a letter or digit`,
    );
  }
  return text;
}

export function parseClusterId(text: string): ClusterId {
  if (!CLUSTER_ID.test(text)) {
    throw new KvError(
      "option-invalid",
      `${excerpt(text)} is not a cluster id: use 1 to 63 characters (lower-case letters, digits and hyphens), starting with a letter or digit`,
    );
  }
  return text as ClusterId;
}

export function parseZone(text: string): Zone {
  if (!ZONE.test(text)) {
    throw new KvError(
      "option-invalid",
      `${excerpt(text)} is not a zone name: use 1 to 63 characters (letters, digits, dots, underscores and hyphens), starting with a letter or digit`,
    );
  }
  return text as Zone;
}

export function isBucketName(text: string): text is BucketName {
  return BUCKET_NAME.test(text);
}

export function parseBucketName(text: string): BucketName {
  if (!isBucketName(text)) {
    throw new KvError(
      "bucket-name-invalid",
      `${excerpt(text)} is not a bucket name: use 1 to 63 characters (lower-case letters, digits, dots, underscores and hyphens), starting with a letter or digit`,
    );
  }
  return text as BucketName;
}

export function parseKey(bytes: Uint8Array): Key {
  if (bytes.length < 1) throw new KvError("key-invalid", "the key is empty");
  if (bytes.length > KEY_BYTES_MAX) {
    throw new KvError(
      "key-invalid",
      `the key has ${bytes.length} bytes, but at most ${KEY_BYTES_MAX} are allowed`,
    );
  }
  return bytes as Key;
}

export function parseActorId(text: string): ActorId {
  if (!ACTOR_ID.test(text))
    throw new KvError(
      "option-invalid",
      `${excerpt(text)} is not an actor id, which has 24 lower-case hexadecimal digits`,
    );
  return text as ActorId;
}

export function parseWriteId(text: string): WriteId {
  if (!WRITE_ID.test(text)) {
    throw new KvError(
      "header-invalid",
      `KV-Write-Id must be 1 to ${WRITE_ID_LENGTH_MAX} characters (letters, digits, dots, underscores, colons and hyphens), not ${excerpt(text)}`,
    );
  }
  return text as WriteId;
}
