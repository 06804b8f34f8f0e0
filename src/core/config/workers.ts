import { KvError, excerpt } from "../errors.ts";
import { parseNodeId, type NodeId } from "../ids.ts";
import { divideStorageMemory } from "../limits/storage-memory.ts";

// The option `--workers`, and the ids of workers. A worker is a child process that coordinates client requests for its
// member, so that the node uses more than one core.

export const WORKERS_MAX = 16;
/**
 * The most workers that `auto` starts. A GET that a worker coordinates still costs the member about a fifth as much as
 * the worker, so with more workers the member would be the bottleneck.
 */
const AUTO_MAX = 4;
/** A single worker would only move the bottleneck. */
const AUTO_MIN = 2;
const MiB = 1024 * 1024;
/** The heap of one process, without its peer queues. */
const HEAP_BYTES = 160 * MiB;
/** Memory for peer queues is reserved for at least this many members, because a smaller cluster is likely to grow. */
const MEMBERS_MIN = 3;

/** How much of the member's id goes into a worker's, so that it fits the 31 characters of a node id with its suffix. */
const NAME_LENGTH_MAX = 20;
/** No other coordinator-only node has such an id, because theirs end with "-" and six digits. */
const WORKER_ID = /-w[0-9a-f]{8}$/;

export function parseWorkers(text: string): number | "auto" {
  if (text === "auto") return text;
  if (/^\d+$/.test(text) && Number(text) <= WORKERS_MAX) return Number(text);
  const detail = `${excerpt(text)} is neither auto nor an integer from 0 to ${WORKERS_MAX}`;
  throw new KvError("option-invalid", detail);
}

/** What a process may use, within the limits of its container. */
export interface Resources {
  readonly cores: number;
  readonly memoryBytes: number;
}

type MemoryOptions = Readonly<
  Record<
    | "clientBytesMax"
    | "commitQueueBytesMax"
    | "peerQueueBytesMax"
    | "recordCacheBytes"
    | "storageMemoryBytes",
    number
  > & { peers: readonly unknown[] }
>;

/** `--workers auto`: one for each whole core but the member's, as far as they fit into the memory that it leaves. */
export function autoWorkers({ cores, memoryBytes }: Resources, options: MemoryOptions): number {
  const { clientBytesMax, commitQueueBytesMax, recordCacheBytes, storageMemoryBytes } = options;
  // `--record-cache-bytes` replaces the record cache's share of the storage memory.
  const storageBytes =
    storageMemoryBytes -
    divideStorageMemory(storageMemoryBytes).recordCacheBytes +
    recordCacheBytes;
  const processBytes =
    HEAP_BYTES + Math.max(MEMBERS_MIN, options.peers.length) * options.peerQueueBytesMax;
  const memberBytes = processBytes + clientBytesMax + commitQueueBytesMax + storageBytes;
  const fitting = Math.floor((memoryBytes - memberBytes) / processBytes);
  const count = Math.min(AUTO_MAX, Math.floor(cores) - 1, fitting);
  return count < AUTO_MIN ? 0 : count;
}

/** @param run eight random hexadecimal digits, so that a worker never inherits an earlier one's configuration lease */
export function workerId(member: NodeId, run: string): NodeId {
  return parseNodeId(`${member.slice(0, NAME_LENGTH_MAX)}-w${run}`);
}

/** Whether this coordinator-only node is a member's worker. */
export function isWorkerId(coordinator: NodeId): boolean {
  return WORKER_ID.test(coordinator);
}
