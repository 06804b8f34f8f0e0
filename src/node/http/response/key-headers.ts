import { etagOf } from "../../../core/version/etag.ts";
import type { ReadResult, WriteResult, QuorumFacts } from "../../../ports/operations.ts";
import { REPLAYED_HEADER } from "./replayed-header.ts";

export function writtenHeaders(result: WriteResult): string[] {
  const { version, quorum, expiresAt, removed } = result;
  const headers = [
    "ETag",
    etagOf(version),
    "KV-Write-Id",
    version.writeId,
    "KV-Quorum",
    quorumText(quorum),
    ...tokenHeaders(result),
    ...lockHeaders(result),
  ];
  if (expiresAt !== undefined) headers.push("KV-Expires-At", new Date(expiresAt).toISOString());
  if (removed !== undefined) headers.push("KV-Removed", String(removed));
  if (result.isReplay === true) headers.push(...REPLAYED_HEADER);
  return headers;
}

function lockHeaders({ fencingToken, waitedMs }: WriteResult): readonly string[] {
  const headers = fencingToken === undefined ? [] : ["KV-Fencing-Token", String(fencingToken)];
  if (waitedMs !== undefined) headers.push("KV-Waited-Ms", String(waitedMs));
  return headers;
}

/** The tokens that the client sends back with its next request: the causal context and the session token. */
export function tokenHeaders({
  context,
  session,
}: Pick<ReadResult, "context" | "session">): readonly string[] {
  const headers = context === undefined ? [] : ["KV-Context", context];
  if (session !== undefined) headers.push("KV-Session", session);
  return headers;
}

/** The header KV-Quorum: a structured field (RFC 9651). */
export function quorumText({ needed, acked, epoch }: QuorumFacts): string {
  return `needed=${needed}, acked=${acked}, epoch=${epoch}`;
}
