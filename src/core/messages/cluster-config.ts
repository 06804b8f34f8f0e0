import type { ReplicaResponse, Failure } from "../response.ts";
import { utf8 } from "../encoding/bytes.ts";
import { ByteReader, DecodeError, type ByteWriter } from "../encoding/codec.ts";
import { KvError } from "../errors.ts";
import { crc32 } from "../encoding/hash.ts";
import { changeJson, parseChange, type ConfigChange } from "../layout/config-change.ts";
import { clusterConfigJson, parseClusterConfig } from "../layout/config-json.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import type { Layout } from "../layout/layout.ts";
import { parseVote, parseVoteRequest, type ConfigVote, type VoteRequest } from "./config-vote.ts";
import { errorBytes, parseError, parseJson } from "./error.ts";

// The `document` request, with which nodes fetch, change and vote on the cluster configuration, and its response. Both
// are JSON with a checksum. The fields `ask` (the kind of request) and `document` (a configuration as JSON, not yet
// validated) are names on the wire.

/** Requests between members about the cluster configuration. All except votes return a configuration. */
export type ConfigRequest =
  | VoteRequest
  /**
   * Returns the receiver's configuration. `toTake` announces a change that every member must store: a member without
   * the disk space refuses now, before any other has stored it.
   */
  | { readonly ask: "get"; readonly toTake?: boolean }
  /** Adopts this configuration if it is newer, and responds once it is on disk. */
  | { readonly ask: "adopt"; readonly document: unknown }
  /** Applies this change. The receiver is the member that orders configuration changes. */
  | { readonly ask: "change"; readonly change: ConfigChange };

/** The requests that are not votes. */
export type ConfigQuery = Exclude<ConfigRequest, VoteRequest>;

export type ConfigResponse =
  | { readonly kind: "document"; readonly document: unknown }
  | { readonly kind: "vote"; readonly vote: ConfigVote }
  | { readonly kind: "failed"; readonly error: KvError };

// The first byte of a response. 1 and 2 are the failures that all responses share (`response.ts`), which mean that the
// request was not served. `FAILED` means that it was, and carries the error for the operator. 4 is skipped because
// it means "absent" in other responses. A new value must differ from 0, 1, 2 and those below.
const CONFIG = 3;
const FAILED = 5;
const VOTE = 6;

export function adoptRequest(clusterConfig: ClusterConfig): ConfigQuery {
  return { ask: "adopt", document: clusterConfigJson(clusterConfig) };
}

/** JSON with a CRC-32 before it. On the wire, `get` keeps its earlier name, `tell`. */
export function encodeConfigRequest(writer: ByteWriter, request: ConfigRequest): void {
  const json =
    request.ask === "change" ? { ...request, change: changeJson(request.change) } : request;
  const ask = request.ask === "get" ? "tell" : request.ask;
  writeChecksummed(writer, utf8(JSON.stringify({ ...json, ask })));
}

/** @throws DecodeError */
export function decodeConfigRequest(reader: ByteReader): ConfigRequest {
  const json = parseJson(readChecksummed(reader));
  if (typeof json !== "object" || json === null)
    throw new DecodeError("invalid configuration request");
  const { ask, toTake, document, change } = json as Readonly<Record<string, unknown>>;
  const voteRequest = parseVoteRequest(json);
  if (voteRequest !== undefined) return voteRequest;
  if (ask === "tell") return { ask: "get", ...(toTake === true && { toTake }) };
  if (ask === "adopt") return { ask, document };
  const parsed = ask === "change" ? withDecodeErrors(() => parseChange(change)) : undefined;
  if (parsed === undefined) throw new DecodeError("invalid configuration request");
  return { ask: "change", change: parsed };
}

export function encodeConfigResponse(writer: ByteWriter, response: ConfigResponse): void {
  if (response.kind === "failed") {
    writer.u8(FAILED);
    return writeChecksummed(writer, errorBytes(response.error));
  }
  writer.u8(response.kind === "document" ? CONFIG : VOTE);
  const body = response.kind === "document" ? response.document : response.vote;
  writeChecksummed(writer, utf8(JSON.stringify(body)));
}

/** @throws DecodeError */
export function decodeConfigResponse(
  payload: Uint8Array,
  decodeFailure: (reader: ByteReader, kind: number) => Failure,
): ReplicaResponse<ConfigResponse> {
  const reader = new ByteReader(payload);
  const kind = reader.u8();
  if (kind !== CONFIG && kind !== FAILED && kind !== VOTE) return decodeFailure(reader, kind);
  const bytes = readChecksummed(reader);
  if (kind === FAILED) return { kind: "ok", value: { kind: "failed", error: parseError(bytes) } };
  const json = parseJson(bytes);
  if (kind === CONFIG) return { kind: "ok", value: { kind: "document", document: json } };
  const vote = parseVote(json);
  if (vote === undefined) throw new DecodeError("invalid vote");
  return { kind: "ok", value: { kind: "vote", vote } };
}

/**
 * Validates a received `document`.
 *
 * @param layout reused if the JSON describes the same layout, or none (which means the cluster's first)
 * @param users the unchanged ones are reused
 * @throws DecodeError, for example if a newer release wrote the configuration
 */
export function readClusterConfig(
  json: unknown,
  layout: Layout,
  users?: ClusterConfig["access"],
): ClusterConfig {
  const clusterConfig = withDecodeErrors(() => parseClusterConfig(json, layout, users));
  if (clusterConfig === undefined) throw new DecodeError("invalid cluster configuration");
  return clusterConfig;
}

/** Turns a validation error of the parser into a DecodeError. */
function withDecodeErrors<T>(parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (error instanceof KvError) throw new DecodeError(error.message, { cause: error });
    throw error;
  }
}

/** Writes a CRC-32 and then the bytes, which must be the last field of the message. */
export function writeChecksummed(writer: ByteWriter, bytes: Uint8Array): void {
  writer.u32(crc32(bytes));
  writer.bytes(bytes);
}

/** Reads what {@link writeChecksummed} wrote. @throws DecodeError if the checksum is wrong */
export function readChecksummed(reader: ByteReader): Uint8Array {
  const stated = reader.u32();
  const bytes = reader.rest();
  if (stated !== crc32(bytes)) throw new DecodeError("corrupted in transit");
  return bytes;
}
