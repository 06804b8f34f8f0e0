import type { KvError } from "../../../core/errors.ts";
import { dotText } from "../../../core/version/dot.ts";
import { etagOf } from "../../../core/version/etag.ts";
import type { BatchResult, ReadResult, WriteResult } from "../../../ports/operations.ts";
import { isoTime } from "./iso-time.ts";
import { keyNotFound } from "./key-not-found.ts";
import { listBody } from "./list-body.ts";
import { problemJson } from "./problem.ts";
import { isConflict } from "./sibling-responses.ts";
import { addValue, type EntryJson } from "./value-json.ts";

/**
 * The body of a batch's 207 response: one entry per operation, with the status that a single request would have got.
 */
export function batchBody(results: readonly BatchResult[], requestId: string): Promise<Uint8Array> {
  // Results without values are small, and one call serialises them in half the time.
  if (results.every((one) => one.kind === "write")) {
    const json = JSON.stringify({ results: results.map(({ result }) => writtenJson(result)) });
    return Promise.resolve(Buffer.from(json));
  }
  // Keys that were never written share one error per quorum, because an error costs more than the rest of a read.
  const misses = new Map<string, EntryJson>();
  const absentJson = (result: ReadResult): EntryJson => {
    const { version, context, quorum } = result;
    if (version !== undefined) return failedJson(keyNotFound(result), requestId, context);
    const id = `${quorum.needed} ${quorum.acked} ${context}`;
    return misses.getOrInsertComputed(id, () =>
      failedJson(keyNotFound(result), requestId, context),
    );
  };
  return listBody("results", results, (one) => {
    if (one.kind === "failed") return failedJson(one.error, requestId);
    if (one.kind === "write") return writtenJson(one.result);
    return foundJson(one.result) ?? absentJson(one.result);
  });
}

function writtenJson(result: WriteResult): EntryJson {
  const { version, context, quorum, expiresAt, removed, counter } = result;
  return {
    status: counter === undefined ? 204 : 200,
    value: counter?.toString(),
    writeId: version.writeId,
    etag: etagOf(version),
    expiresAt: expiresAt === undefined ? undefined : isoTime(expiresAt),
    removed,
    fencingToken: result.fencingToken,
    context,
    quorum,
  };
}

function foundJson(result: ReadResult): EntryJson | undefined {
  const json: EntryJson = { status: isConflict(result) ? 300 : 200 };
  if (!addValue(json, result)) return undefined;
  const { context, version } = result;
  if (context !== undefined && version !== undefined) json.version = dotText(version);
  json.context = context;
  json.quorum = result.quorum;
  return json;
}

function failedJson(error: KvError, requestId: string, context?: string): EntryJson {
  return { status: error.status, error: problemJson(error, requestId), context };
}
