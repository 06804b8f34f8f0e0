import { msOfTimestamp } from "../../../../core/hlc.ts";
import { etagOf } from "../../../../core/version/etag.ts";
import type { Change } from "../../../../ports/operations.ts";
import { keyJson } from "./key-json.ts";
import { isConflict, siblingsEtag } from "./sibling-responses.ts";
import { valueJson } from "./value-json.ts";

/** A key that has changed: what tells its state from any other, and the value if that was asked for. */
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
  // Even the delete has been forgotten.
  if (version === undefined) return { deleted: true };
  const { stamp, writeId, content } = version;
  return {
    etag: etagOf(version),
    writeId,
    lastModified: new Date(msOfTimestamp(stamp)).toISOString(),
    ...(content === undefined ? { deleted: true } : expired && { expired: true }),
  };
}
