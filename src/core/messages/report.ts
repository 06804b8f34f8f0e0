import { copyBytes } from "../encoding/bytes.ts";
import { DecodeError } from "../encoding/codec.ts";
import type { ByteReader, ByteWriter } from "../encoding/codec.ts";
import { isNodeId } from "../ids.ts";
import type { NodeId } from "../ids.ts";

/**
 * What a node says of itself to people who look after the cluster, as JSON in UTF-8: no node acts by it, and what a later
 * release adds passes through.
 */
export type Report = Uint8Array;

/** The report of a node that coordinates only. Nobody can ask it, so it tells whoever wants to know. */
export interface PeerReportMessage {
  readonly from: NodeId;
  readonly report: Report;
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
