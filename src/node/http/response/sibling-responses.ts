import { base64 } from "../../../core/encoding/bytes.ts";
import { hash64 } from "../../../core/encoding/hash.ts";
import { KvError } from "../../../core/errors.ts";
import { msOfTimestamp } from "../../../core/hlc.ts";
import { dotText } from "../../../core/version/dot.ts";
import type { Version } from "../../../core/version/version.ts";
import type { ReadResult } from "../../../ports/operations.ts";

// Formats the result of a read in a `siblings` bucket when concurrent writes have left several values.

/** A client that names this type in Accept expects siblings, and gets them with status 200 instead of 300. */
const SIBLINGS_TYPE = "application/vnd.kv.siblings+json";

/** Whether the key has several concurrent values. */
export function isConflict({ siblings }: Pick<ReadResult, "siblings">): boolean {
  return siblings.length > 1;
}

export function siblingsType(accept: string | undefined): { status: 200 | 300; type: string } {
  const named = accept?.toLowerCase().includes(SIBLINGS_TYPE) === true;
  return named ? { status: 200, type: SIBLINGS_TYPE } : { status: 300, type: "application/json" };
}

/** One item per value, newest first. */
export function siblingsBody(result: ReadResult): string {
  return JSON.stringify(siblingsJson(result));
}

export function siblingsJson({ siblings }: Pick<ReadResult, "siblings">): readonly object[] {
  return siblings.map((version) => {
    const { content, writeId, timestamp, expiresAt } = version;
    return {
      version: dotText(version),
      value: content === undefined ? null : base64(content.value),
      contentType: content?.contentType,
      contentEncoding: content?.contentEncoding,
      writeId,
      lastModified: new Date(msOfTimestamp(timestamp)).toISOString(),
      expiresAt: expiresAt === undefined ? undefined : new Date(expiresAt).toISOString(),
    };
  });
}

/** One ETag for all siblings together. */
export function siblingsEtag({ siblings }: Pick<ReadResult, "siblings">): string {
  const all = siblings.map((version) => [dotText(version), version.writeId]);
  return `"${hash64(JSON.stringify(all))}"`;
}

/** @throws KvError `key-not-found`: the version was superseded or deleted, has expired, or never existed. */
export function siblingOf({ siblings, session }: ReadResult, dot: string): Version {
  const found = siblings.find((version) => dotText(version) === dot);
  if (found !== undefined) return found;
  const data = session === undefined ? {} : { session };
  const detail = `version '${dot}' does not exist, was superseded, or has expired`;
  throw new KvError("key-not-found", detail, data);
}
