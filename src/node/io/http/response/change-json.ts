import { msOfTimestamp } from "../../../../core/hlc.ts";
import { etagOf } from "../../../../core/version/etag.ts";
import type { Change } from "../../../../ports/operations.ts";
import { keyJson } from "./key-json.ts";
import { isConflict, siblingsEtag } from "./sibling-responses.ts";
import { valueJson } from "./value-json.ts";

/** One change feed item: the key, the fields that identify its state, and its value if requested. */
export function changeJson(change: Change, withValues: boolean): object {
  return {
    ...keyJson(change.key),
    ...stateJson(change),
    ...(withValues ? valueJson(change) : undefined),
  };
}

function stateJson(change: Change): object {
  if (isConflict(change)) return { etag: siblingsEtag(change) };
  const { version, expired } = change;
  // The tombstone has been garbage-collected.
  if (version === undefined) return { deleted: true };
  const { stamp, writeId, content } = version;
  return {
    etag: etagOf(version),
    writeId,
    lastModified: new Date(msOfTimestamp(stamp)).toISOString(),
    ...(content === undefined ? { deleted: true } : expired && { expired: true }),
  };
}
