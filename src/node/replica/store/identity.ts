import { fieldsOf, isCount } from "../../../core/encoding/json-fields.ts";
import { KvError } from "../../../core/errors.ts";
import { isTimestamp, type HlcTimestamp } from "../../../core/hlc.ts";
import type { EndedRun } from "../../../core/resync/directory-history.ts";
import type { StorageWrite } from "../../../ports/storage.ts";
import { damagedEntry, metaKey, encodeMeta, decodeMeta } from "./meta.ts";

// The stored form of a data directory's identity, timestamp ceiling and commit position. `Directory` maintains them.

export const FORMAT = 1;
/**
 * The format after a rolling upgrade is finalised, that is, declared irreversible. Release 0.1.0 rejects it, instead of
 * treating unreadable records as corrupt.
 */
export const FINAL_FORMAT = 2;
export const IDENTITY_KEY = metaKey("identity");
export const CEILING_KEY = metaKey("lease");
export const POSITION_KEY = metaKey("position");

/** Stored as JSON, so the field names are part of the disk format. */
export interface Identity {
  readonly format: number;
  readonly clusterId: string;
  readonly nodeId: string;
  /** 16 random hex digits, generated when the data directory is created. */
  readonly directoryId: string;
  /** The node's incarnation, which increases with every start. */
  readonly startEpoch: number;
  /** The actor's generation. Absent if an earlier release wrote the entry; it then equals the incarnation. */
  readonly actorEpoch?: number;
  /** The previous runs, oldest first. A run lasts from a start of the node to its shutdown or crash. */
  readonly runs?: readonly EndedRun[];
  /** The last run ended with `Directory.close`, so every version that it created is on disk. */
  readonly clean: boolean;
  /** The layout by which its keys were placed. Absent if an earlier release created the data directory. */
  readonly placement?: Placement;
  /** The release that uses it, without the patch level. Release 0.1.0 drops this and `since` at each start. */
  readonly release?: string;
  /** See `Directory.releaseSinceMs`. */
  readonly since?: number;
  /** The release that uses it maintains the Merkle trees. Releases up to 0.6.0 drop this at each start. */
  readonly keepsTrees?: true;
  /** Likewise for the listing index. Releases up to 0.11.0 drop this at each start. */
  readonly keepsListingIndex?: true;
  /** See `Directory.claims`. */
  readonly claims?: boolean | undefined;
}

export interface Placement {
  /** The hash of the layout's epoch. */
  readonly hash: number;
  /** The members' ids and zones, for error messages. */
  readonly members: string;
}

export function identityWrite(identity: Identity): StorageWrite {
  return { key: IDENTITY_KEY, value: encodeMeta(IDENTITY_KEY, identity) };
}

export function parseIdentity(bytes: Uint8Array): Identity {
  const value = decodeMeta(IDENTITY_KEY, bytes);
  // Checked first, because a newer format may have other fields.
  const format = fieldsOf(value)?.get("format");
  if (typeof format === "number" && format > FINAL_FORMAT) {
    throw new KvError(
      "directory-refused",
      `the data directory has format ${format}, but this release reads formats up to ${FINAL_FORMAT}; run a newer release`,
    );
  }
  if (!isIdentity(value)) throw damagedEntry("identity");
  return value;
}

function isIdentity(value: unknown): value is Identity {
  const fields = fieldsOf(value);
  const { placement, runs = [] } = Object.fromEntries(fields ?? []);
  return (
    [FORMAT, FINAL_FORMAT].includes(Number(fields?.get("format"))) &&
    has(value, "string", ["clusterId", "nodeId", "directoryId"]) &&
    has(value, "number", ["startEpoch"], ["actorEpoch", "since"]) &&
    has(value, "boolean", ["clean"]) &&
    has(value, "string", [], ["release"]) &&
    Array.isArray(runs) &&
    runs.every((run) => has(run, "number", ["epoch", "position"])) &&
    (placement === undefined ||
      (has(placement, "number", ["hash"]) && has(placement, "string", ["members"])))
  );
}

/** Whether these fields have this type. */
function has(value: unknown, type: string, required: string[], optional: string[] = []): boolean {
  const fields = fieldsOf(value);
  const names = [...required, ...optional.filter((name) => fields?.has(name))];
  return names.every((name) => typeof fields?.get(name) === type);
}

export function parseCeiling(bytes: Uint8Array): HlcTimestamp {
  const value = decodeMeta(CEILING_KEY, bytes);
  if (typeof value !== "number" || !isTimestamp(value)) throw damagedEntry("timestamp ceiling");
  return value;
}

export function parsePosition(bytes: Uint8Array): number {
  const value = decodeMeta(POSITION_KEY, bytes);
  if (!isCount(value)) throw damagedEntry("commit position");
  return value;
}
