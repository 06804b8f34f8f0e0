import { ByteReader } from "../../../../core/encoding/codec.ts";
import type { ReplicaResponse } from "../../../../core/response.ts";
import {
  decodeDigestResponse,
  decodeTimestampQueryResponse,
  decodeSequencerResponse,
  decodeReadResponse,
  decodeVoteResponse,
  decodeWriteResponse,
} from "../../../../core/messages/response.ts";
import { equalBytes } from "../../../../core/encoding/bytes.ts";
import { decodeRequest, type PeerRequest } from "../../../../core/messages/request.ts";
import { partitionOfRecordKey } from "../../../../core/record-key.ts";
import type { Message } from "../../../../simulation/adapters/in-process-network.ts";
import { ADDRESS, valuesOf } from "./stored-values.ts";

/** A summary of a message about the key. It is part of the checksum in shared links, so its strings must not change. */
export type MessageSummary =
  | { readonly kind: "asks" }
  /** A request to store these values. */
  | { readonly kind: "brings"; readonly values: readonly string[] }
  /** A response from a node that stores these values. */
  | { readonly kind: "returns"; readonly values: readonly string[] }
  | { readonly kind: "agrees" }
  | { readonly kind: "refuses" };

const PARTITION = partitionOfRecordKey(ADDRESS);

/**
 * Summarises a message between nodes.
 *
 * @param storedBy returns the values that the sender of a response stores
 * @returns undefined if the message is not about the key, such as a heartbeat
 */
export function summaryOf(
  { leg, payload, request: encoded }: Pick<Message, "leg" | "payload" | "request">,
  storedBy: () => readonly string[],
): MessageSummary | undefined {
  if (leg !== "request" && leg !== "response") return undefined;
  const { request } = decodeRequest(encoded);
  const summary = requestSummaryOf(request);
  if (summary === undefined || leg === "request") return summary;
  if (!isGranted(request, payload)) return { kind: "refuses" };
  return summary.kind === "asks" ? { kind: "returns", values: storedBy() } : { kind: "agrees" };
}

function requestSummaryOf(request: PeerRequest): MessageSummary | undefined {
  // oxlint-disable-next-line typescript/switch-exhaustiveness-check -- only single-key requests are shown
  switch (request.kind) {
    case "read":
    case "digest":
    case "timestamp":
    case "promise":
      return equalBytes(request.key, ADDRESS) ? { kind: "asks" } : undefined;
    case "write":
    case "accept":
    case "repair": {
      const { key, record } = request;
      if (!equalBytes(key, ADDRESS)) return undefined;
      return { kind: "brings", values: valuesOf(record.versions) };
    }
    case "forward": {
      const { action, write } = request.forward;
      return action === "write" ? { kind: "brings", values: valuesOf([write]) } : { kind: "asks" };
    }
    case "scan":
      return request.scan.partition === PARTITION ? { kind: "asks" } : undefined;
    default:
      return undefined;
  }
}

function isGranted({ kind }: PeerRequest, payload: Uint8Array): boolean {
  const response = responseOf(kind, payload);
  if (response?.kind !== "ok") return response === undefined;
  const { value } = response;
  if (typeof value !== "object" || value === null || !("kind" in value)) return true;
  return value.kind === "granted" || value.kind === "written";
}

/** @returns undefined for responses that are never shown as rejections */
function responseOf(
  kind: PeerRequest["kind"],
  payload: Uint8Array,
): ReplicaResponse<unknown> | undefined {
  // oxlint-disable-next-line typescript/switch-exhaustiveness-check -- only single-key requests are shown
  switch (kind) {
    case "read":
      return decodeReadResponse(new ByteReader(payload), ADDRESS);
    case "digest":
      return decodeDigestResponse(new ByteReader(payload));
    case "timestamp":
      return decodeTimestampQueryResponse(new ByteReader(payload));
    case "write":
    case "repair":
      return decodeWriteResponse(new ByteReader(payload));
    case "promise":
    case "accept":
      return decodeVoteResponse(new ByteReader(payload), ADDRESS);
    case "forward":
      return decodeSequencerResponse(new ByteReader(payload), ADDRESS);
    default:
      return undefined;
  }
}
