import type { Absent, Conflict, Found, Sibling } from "../../client/responses/reading.ts";
import { valueFields } from "./json-bytes.ts";
import { mergedJson } from "./merged-json.ts";

/** A reading whose `quorum` and `context` are optional, because a change feed entry has neither. */
type Reported<Read> = Omit<Read, "quorum" | "context"> & {
  readonly quorum?: unknown;
  readonly context?: string | undefined;
};
type ReportedAbsent = Reported<Pick<Absent, "kind" | "deleted">>;

/** What a read found, as `-o json` prints it beside the key. */
export function readingJson(
  reading: Reported<Found> | Reported<Conflict> | ReportedAbsent,
): object {
  switch (reading.kind) {
    case "absent":
      return absentJson(reading);
    case "siblings":
      return withMerged(siblingsJson(reading), mergedJson(reading));
    case "value":
      return withMerged(foundJson(reading), mergedJson(reading));
  }
}

function withMerged(json: object, merged: object | undefined): object {
  return merged === undefined ? json : { merged, ...json };
}

function foundJson(found: Reported<Found>) {
  const { value, contentType, contentEncoding, writeId, quorum } = found;
  return {
    ...valueFields(value),
    contentType: contentType ?? null,
    contentEncoding: contentEncoding ?? null,
    etag: found.etag ?? null,
    lastModified: found.lastModified ?? null,
    expiresAt: found.expiresAt ?? null,
    writeId: writeId ?? null,
    context: found.context ?? null,
    quorum,
  };
}

/** Includes the context, because a bucket that rejects blind writes requires it even for a key's first value. */
function absentJson({ deleted, context }: ReportedAbsent) {
  return { value: null, encoding: null, deleted, context };
}

function siblingsJson({ siblings, context, quorum }: Reported<Conflict>) {
  return { siblings: siblings.map(siblingJson), context: context ?? null, quorum };
}

function siblingJson({ value, ...sibling }: Sibling) {
  return {
    version: sibling.version,
    ...valueFields(value),
    contentType: sibling.contentType ?? null,
    contentEncoding: sibling.contentEncoding ?? null,
    lastModified: sibling.lastModified,
    expiresAt: sibling.expiresAt ?? null,
    writeId: sibling.writeId,
  };
}
