import { ByteReader, DecodeError } from "../encoding/codec.ts";
import type { ByteWriter } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { isNodeId } from "../ids.ts";
import type { NodeId } from "../ids.ts";

/**
 * Which directory a node runs on, and how far that directory has come. A node that announces less
 * than its peers remember of it has lost something that it once acknowledged.
 */
export interface DirectoryState {
  /** Random, made with the directory: 16 hex digits. */
  readonly directoryId: string;
  readonly startEpoch: number;
  /** Batches that the directory has committed and synced. */
  readonly position: number;
}

/** What a peer remembers of a node: the greatest directory state that the node ever announced. */
export interface RememberedDirectory extends DirectoryState {
  /**
   * Ids of the node's directories before this one, the newest last. A peer that still remembers one of them is
   * behind.
   */
  readonly succeeded?: readonly string[] | undefined;
}

/** "I am up, this is my directory, and this is what I remember of yours." */
export interface Heartbeat {
  readonly from: NodeId;
  readonly directory: DirectoryState;
  /** What the sender remembers of the receiver. */
  readonly remembered: RememberedDirectory | undefined;
}

/** How far a node has come with forgetting deletes: docs/design/005-forgetting.md. */
export interface WatermarkState {
  /** The node takes no client writes stamped up to here, and has said so since it last started. */
  readonly fence: HlcTimestamp;
  /** Up to here, all replicas were found alike in the partitions of which this node is the first replica. */
  readonly compared: HlcTimestamp;
  /** Up to here, the node has on its disk whatever any replica holds, or what supersedes it. */
  readonly floor: HlcTimestamp;
  /** The highest fence of any node, in any run, that the node has heard of. */
  readonly highestFence: HlcTimestamp;
}

/** What a node says of itself when it is asked. */
export interface HeartbeatResponse {
  readonly directory: DirectoryState;
  /** Version of its cluster document; 0: the node does not know yet whether it has the newest. */
  readonly documentVersion: number;
  /** Its wall clock at the moment of the answer, milliseconds since 1970. */
  readonly wallMs: number;
  /** Its directory may lack what it once acknowledged: it counts in no read or learn quorum. */
  readonly resynchronising: boolean;
  /** Its disk is nearly full: it takes repairs, but no client writes. */
  readonly readOnly: boolean;
  /** Members are changing, and the node still has something to copy or drop in the stage that its document is in. */
  readonly transferring: boolean;
  /** Its directory votes in place of the one that the cluster document names. */
  readonly claims?: boolean | undefined;
  /** Nobody acts by an earlier cluster document than this one any more. */
  readonly counts?: boolean | undefined;
  /** A node that coordinates only may still act by an earlier document: this one has told it of no later one. */
  readonly lagging?: boolean | undefined;
  /** It has started a moment ago, and will say which cluster document it has. */
  readonly listening?: boolean | undefined;
  /** Somebody wants to know how the node is that asked: it may tell its report. */
  readonly wantsReport?: boolean | undefined;
  readonly floor: WatermarkState;
}

const DIRECTORY_ID_BYTES = 8;
/** The most former directories that are remembered. One that was forgotten costs a needless copy, never correctness. */
export const SUCCEEDED_MAX = 16;
const FLAG_RESYNCHRONISING = 1;
const FLAG_READ_ONLY = 2;
const FLAG_TRANSFERRING = 4;
/** These two only where a majority decides: release 0.2.0 does not know them. */
const FLAG_CLAIMS = 8;
const FLAG_LISTENING = 16;
const FLAG_COUNTS = 32;
/** Only where nodes that coordinate only are let in: release 0.4.0 does not know it. */
const FLAG_LAGGING = 64;
/** Only to nodes that coordinate only. */
const FLAG_WANTS_REPORT = 128;
const FLAGS_KNOWN =
  FLAG_RESYNCHRONISING |
  FLAG_READ_ONLY |
  FLAG_TRANSFERRING |
  FLAG_CLAIMS |
  FLAG_LISTENING |
  FLAG_COUNTS |
  FLAG_LAGGING |
  FLAG_WANTS_REPORT;

export function encodeHeartbeat(writer: ByteWriter, heartbeat: Heartbeat): void {
  const { from, directory, remembered } = heartbeat;
  writer.shortText(from);
  encodeDirectory(writer, directory);
  writer.u8(remembered === undefined ? 0 : 1);
  if (remembered === undefined) return;
  encodeDirectory(writer, remembered);
  const { succeeded = [] } = remembered;
  writer.u8(succeeded.length);
  for (const id of succeeded) writer.hex(id);
}

/** @throws DecodeError */
export function decodeHeartbeat(reader: ByteReader): Heartbeat {
  const from = reader.shortText();
  if (!isNodeId(from)) throw new DecodeError("invalid node id");
  const directory = decodeDirectory(reader);
  const known = reader.u8();
  if (known > 1) throw new DecodeError("invalid flag");
  const remembered = known === 0 ? undefined : decodeRemembered(reader);
  reader.finish();
  return { from, directory, remembered };
}

function decodeRemembered(reader: ByteReader): RememberedDirectory {
  const directory = decodeDirectory(reader);
  const count = reader.u8();
  if (count > SUCCEEDED_MAX) throw new DecodeError("too many directories");
  if (count === 0) return directory;
  const succeeded = Array.from({ length: count }, () => reader.hex(DIRECTORY_ID_BYTES));
  return { ...directory, succeeded };
}

export function encodeHeartbeatResponse(writer: ByteWriter, answer: HeartbeatResponse): void {
  encodeDirectory(writer, answer.directory);
  writer.u32(answer.documentVersion);
  writer.u64(answer.wallMs);
  writer.u8(flagsOf(answer));
  const { fence, compared, floor, highestFence } = answer.floor;
  for (const stamp of [fence, compared, floor, highestFence]) writer.u64(stamp);
}

function flagsOf(answer: HeartbeatResponse): number {
  return (
    (answer.resynchronising ? FLAG_RESYNCHRONISING : 0) |
    (answer.readOnly ? FLAG_READ_ONLY : 0) |
    (answer.transferring ? FLAG_TRANSFERRING : 0) |
    (answer.claims === true ? FLAG_CLAIMS : 0) |
    (answer.listening === true ? FLAG_LISTENING : 0) |
    (answer.counts === true ? FLAG_COUNTS : 0) |
    (answer.lagging === true ? FLAG_LAGGING : 0) |
    (answer.wantsReport === true ? FLAG_WANTS_REPORT : 0)
  );
}

/** Whether the answers differ in nothing but the time. */
export function isSameState(a: HeartbeatResponse, b: HeartbeatResponse): boolean {
  return (
    a.directory.position === b.directory.position &&
    a.directory.startEpoch === b.directory.startEpoch &&
    a.directory.directoryId === b.directory.directoryId &&
    a.documentVersion === b.documentVersion &&
    flagsOf(a) === flagsOf(b) &&
    a.floor.fence === b.floor.fence &&
    a.floor.compared === b.floor.compared &&
    a.floor.floor === b.floor.floor &&
    a.floor.highestFence === b.floor.highestFence
  );
}

/** @throws DecodeError; the answer then counts as none. */
export function decodeHeartbeatResponse(payload: Uint8Array): HeartbeatResponse {
  const reader = new ByteReader(payload);
  const directory = decodeDirectory(reader);
  const documentVersion = reader.u32();
  const wallMs = reader.u64();
  const flags = reader.u8();
  if ((flags & ~FLAGS_KNOWN) !== 0) throw new DecodeError("unknown flags");
  const stamp = (): HlcTimestamp => reader.u64() as HlcTimestamp;
  const floor = { fence: stamp(), compared: stamp(), floor: stamp(), highestFence: stamp() };
  reader.finish();
  return {
    directory,
    documentVersion,
    wallMs,
    resynchronising: (flags & FLAG_RESYNCHRONISING) !== 0,
    readOnly: (flags & FLAG_READ_ONLY) !== 0,
    transferring: (flags & FLAG_TRANSFERRING) !== 0,
    ...((flags & FLAG_CLAIMS) !== 0 && { claims: true }),
    ...((flags & FLAG_LISTENING) !== 0 && { listening: true }),
    ...((flags & FLAG_COUNTS) !== 0 && { counts: true }),
    ...((flags & FLAG_LAGGING) !== 0 && { lagging: true }),
    ...((flags & FLAG_WANTS_REPORT) !== 0 && { wantsReport: true }),
    floor,
  };
}

function encodeDirectory(writer: ByteWriter, directory: DirectoryState): void {
  writer.hex(directory.directoryId);
  writer.u32(directory.startEpoch);
  writer.u64(directory.position);
}

function decodeDirectory(reader: ByteReader): DirectoryState {
  return {
    directoryId: reader.hex(DIRECTORY_ID_BYTES),
    startEpoch: reader.u32(),
    position: reader.u64(),
  };
}
