import { isCount } from "../../../core/encoding/json-fields.ts";
import type { RememberedDirectory } from "../../../core/messages/heartbeat.ts";

const DIRECTORY_ID = /^[0-9a-f]{16}$/;

/**
 * Validates the stored state of a data directory: its id, incarnation, commit position and the ids that it replaced.
 */
export function isDirectoryState(value: unknown): value is RememberedDirectory {
  if (typeof value !== "object" || value === null) return false;
  const fields = new Map<string, unknown>(Object.entries(value));
  const id = fields.get("directoryId");
  return (
    typeof id === "string" &&
    DIRECTORY_ID.test(id) &&
    isCount(fields.get("startEpoch")) &&
    isCount(fields.get("position")) &&
    isIds(fields.get("succeeded"))
  );
}

/** Validates `succeeded`, the ids of the replaced directories. Earlier releases did not store this field. */
function isIds(value: unknown): boolean {
  if (value === undefined) return true;
  return Array.isArray(value) && value.every((id) => DIRECTORY_ID.test(String(id)));
}
