import { createHash } from "node:crypto";
import { CANONICAL_ID_PREFIX } from "../../../core/attempts/derived-id.ts";
import { EMPTY_BYTES, hex } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { parseWriteId, type WriteId } from "../../../core/ids.ts";
import type { BatchItem } from "../../../ports/operations.ts";
import type { RequestHead } from "./request-head.ts";

// Derives the write ids that stand for a request's `Idempotency-Key` (docs/design/017-write-ids.md). No hash here may
// ever change, because a repeat can reach a node of another release.

const HASH_DIGITS = 32;
/**
 * Our proxy configurations begin their own write id with this, if the request has an `Idempotency-Key`. Such an id
 * differs in each of the client's retries.
 */
const PROXY_ID_PREFIX = "proxy.";

interface Sent {
  readonly request: Pick<RequestHead, "headers">;
  readonly user: string | undefined;
}

/**
 * A hash of the key and the user, so any key is valid. The replicas treat it as any write id, and refuse other content
 * under it.
 *
 * @returns undefined without that header, or if the request's `KV-Write-Id` takes precedence
 */
export function derivedIdOf({ request: { headers }, user }: Sent): WriteId | undefined {
  // The IETF draft puts the key in quotes, and most clients do not.
  const key = headers["idempotency-key"]?.toString().replace(/^"(.*)"$/, "$1");
  if (key === undefined) return undefined;
  // Its sender believes that the write is safe to repeat.
  if (key === "")
    throw new KvError(
      "header-invalid",
      "Idempotency-Key is empty: send a unique value, such as a UUID",
    );
  const isUsed = headers["kv-write-id"]?.toString().startsWith(PROXY_ID_PREFIX) ?? true;
  return isUsed ? parseWriteId(CANONICAL_ID_PREFIX + hashOf([key, user])) : undefined;
}

/**
 * Replaces the ids that the parser has made of `derivedId` and a write's position. A repeat may have another order, and
 * other operations on other keys, so a write's id has only its rank among the writes of its key.
 */
export function withBatchIds(
  parsed: readonly (BatchItem | KvError)[],
  derivedId: WriteId,
): (BatchItem | KvError)[] {
  const writes = parsed.flatMap((item, at) =>
    !(item instanceof KvError) && item.kind === "write" && item.writeId === `${derivedId}:${at}`
      ? { item, at }
      : [],
  );
  // A key keeps the ids of its increments apart from those of its other writes.
  const lists = Map.groupBy(
    writes,
    ({ item }) => `${item.bucket} ${hex(item.key)} ${item.update?.kind === "increment"}`,
  );
  const identified = [...parsed];
  for (const list of lists.values()) {
    const ranked = list
      .map((write) => ({ ...write, meaning: list.length === 1 ? "" : meaningOf(write.item) }))
      .toSorted((a, b) => Number(a.meaning > b.meaning) - Number(a.meaning < b.meaning));
    for (const [rank, { item, at }] of ranked.entries()) {
      const writeId = rank === 0 ? derivedId : parseWriteId(`${derivedId}:${rank}`);
      identified[at] = { ...item, writeId };
    }
  }
  return identified;
}

/**
 * What a write means, however it was spelled. It leaves out `timeout`, `w` and `durability`, which change only how long
 * the write may take and when it is acknowledged.
 */
function meaningOf(write: Extract<BatchItem, { kind: "write" }>): string {
  const { bucket, key, condition, content, update } = write;
  const increment = update?.kind === "increment" ? update : undefined;
  const ttl = write.isPermanent === true ? "none" : write.ttlSeconds;
  const fields = [
    ["write", bucket, hex(key), null],
    [content !== undefined, content?.contentType, content?.contentEncoding],
    [update?.kind, increment?.delta, increment?.min, increment?.max],
    [condition?.ifMatch, condition?.ifNoneMatch, write.context, write.restoreStart],
    [ttl, write.keepTtl === true, write.lease === true, Boolean(write.wait)],
  ];
  return hashOf(fields, content?.value);
}

function hashOf(fields: readonly unknown[], bytes: Uint8Array = EMPTY_BYTES): string {
  const hash = createHash("sha256").update(JSON.stringify(fields)).update(bytes);
  return hash.digest("hex").slice(0, HASH_DIGITS);
}
