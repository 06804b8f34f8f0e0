import { DecodeError } from "../../../core/encoding/codec.ts";
import { hasCode, KvError } from "../../../core/errors.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { clusterConfigJson } from "../../../core/layout/config-json.ts";
import { readClusterConfig } from "../../../core/messages/cluster-config.ts";
import type { Storage, StorageReader, StorageWrite } from "../../../ports/storage.ts";
import { damagedEntry, decodeMeta, encodeMeta, metaKey } from "./meta.ts";

// Reads and writes the cluster configuration (buckets, members and layout) in the data directory.

const CONFIG_KEY = metaKey("document");
/** A configuration salvaged from a corrupt database. The node may have acknowledged newer ones. */
const SALVAGED_KEY = metaKey("salvaged-document");

export interface FoundConfig {
  readonly clusterConfig: ClusterConfig;
  /** It was stored normally, not salvaged, so no change that this node acknowledged is missing. */
  readonly isStored: boolean;
}

/**
 * The stored configuration, or else a salvaged one, or else `first`, which comes from the node's options.
 *
 * @throws KvError `directory-damaged`; `directory-refused` if the stored buckets do not fit the members, or the node is
 * no longer a member
 */
export async function findClusterConfig(
  self: NodeId,
  first: ClusterConfig,
  storage: Storage,
): Promise<FoundConfig> {
  const [stored, salvaged] = await storage.getMany([CONFIG_KEY, SALVAGED_KEY]);
  const isStored = stored !== undefined;
  const bytes = stored ?? salvaged;
  if (bytes === undefined) return { clusterConfig: first, isStored };
  const json = decodeMeta(isStored ? CONFIG_KEY : SALVAGED_KEY, bytes);
  if (json === undefined) {
    throw damagedEntry("cluster configuration");
  }
  const clusterConfig = readStored(json, first);
  if (isMember(clusterConfig, self)) return { clusterConfig, isStored };
  const detail = `${self} has left the cluster; to add it again, start it with an empty data directory`;
  throw new KvError("directory-refused", detail);
}

/** @returns the write that carries the configuration over; undefined if the database has no readable one. */
export async function salvageClusterConfig(
  storage: StorageReader,
): Promise<StorageWrite | undefined> {
  const [stored, salvaged] = await storage.getMany([CONFIG_KEY, SALVAGED_KEY]).catch(() => []);
  const json =
    (stored && decodeMeta(CONFIG_KEY, stored)) ?? (salvaged && decodeMeta(SALVAGED_KEY, salvaged));
  if (typeof json !== "object" || json === null || !("version" in json)) return undefined;
  return { key: SALVAGED_KEY, value: encodeMeta(SALVAGED_KEY, json) };
}

/** @throws KvError `directory-refused` */
function readStored(json: unknown, first: ClusterConfig): ClusterConfig {
  try {
    return readClusterConfig(json, first.layout);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    if (hasCode(error.cause, "directory-refused")) throw error.cause;
    const detail = `the stored buckets do not fit the members in --peers: ${error.message}; start the node with the --peers list that it had before`;
    throw new KvError("directory-refused", detail, {}, { cause: error });
  }
}

export function isMember({ layout }: ClusterConfig, node: NodeId): boolean {
  return layout.members.some(({ id }) => id === node);
}

export function clusterConfigWrite(clusterConfig: ClusterConfig): StorageWrite {
  return { key: CONFIG_KEY, value: encodeMeta(CONFIG_KEY, clusterConfigJson(clusterConfig)) };
}
