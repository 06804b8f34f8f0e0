import { KvError } from "../../../core/errors.ts";
import { isNodeId, type NodeId } from "../../../core/ids.ts";
import type { LogPosition } from "../../replica/store/indexes/intent-log.ts";

/** How far a backup has read the `IntentLog` of each member that responded when it began. */
export interface LogCursor {
  /** The layout's epoch at that time. In another, the quorums need not overlap those members. */
  readonly epoch: number;
  readonly positions: ReadonlyMap<NodeId, LogPosition>;
}

export function logCursorText({ epoch, positions }: LogCursor): string {
  return [epoch, ...[...positions].map(([node, { id, next }]) => `${node}:${id}:${next}`)].join();
}

/** @throws KvError `request-invalid` */
export function parseLogCursor(text: string): LogCursor {
  if (!/^\d{1,15}(,[^,:]+:[\w-]{1,64}:\d{1,15})*$/.test(text))
    throw new KvError("request-invalid", "cursor is not from an earlier response of this route");
  const [epoch, ...members] = text.split(",");
  const positions = new Map<NodeId, LogPosition>();
  for (const [node = "", id = "", next] of members.map((member) => member.split(":")))
    if (isNodeId(node)) positions.set(node, { id, next: Number(next) });
  return { epoch: Number(epoch), positions };
}
