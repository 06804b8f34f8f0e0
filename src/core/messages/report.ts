import { copyBytes } from "../encoding/bytes.ts";
import { DecodeError, type ByteReader, type ByteWriter } from "../encoding/codec.ts";
import { isNodeId, type NodeId } from "../ids.ts";

/**
 * A node's status report for operators, as UTF-8 JSON. Nodes only relay it, so fields added by later releases pass
 * through.
 */
export type ReportBytes = Uint8Array;

/**
 * The report of a coordinator-only node. It accepts no peer connections, so it pushes the report to members that want
 * it.
 */
export interface PeerReportMessage {
  readonly from: NodeId;
  readonly report: ReportBytes;
}

export function encodePeerReport(writer: ByteWriter, { from, report }: PeerReportMessage): void {
  writer.shortText(from);
  writer.u32(report.length);
  writer.bytes(report);
}

/** @throws DecodeError */
export function decodePeerReport(reader: ByteReader): PeerReportMessage {
  const from = reader.shortText();
  if (!isNodeId(from)) throw new DecodeError("invalid node id");
  const report = copyBytes(reader.bytes(reader.u32()));
  reader.finish();
  return { from, report };
}
