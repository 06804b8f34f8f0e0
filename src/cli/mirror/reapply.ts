import type { CallOptions } from "../../client/calls/call-options.ts";
import type { KvClient } from "../../client/client.ts";
import { contentsOf } from "../../client/responses/reading.ts";
import { jsonObject } from "../../client/responses/response.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import { hasCode } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { Output } from "../output/output.ts";
import { exactExpiry } from "../rows/exact-expiry.ts";
import { linesOf, type Line } from "../rows/lines.ts";
import { ordered } from "../rows/ordered.ts";
import { unexpiredOf } from "../rows/row-writer.ts";
import { parseRow, withExplicitExpiries, type Row } from "../rows/row.ts";
import type { ComparedVersion } from "./mirror-client.ts";
import { withoutUndefined } from "../../client/arguments.ts";

const CONCURRENT_KEYS = 32;

type Result = "applied" | "changed" | "ignored";

/** Writes the `unreplicated` keys of a reseed's file, except those that have changed here since it was saved. */
export async function reapply(
  chunks: AsyncIterable<Uint8Array>,
  options: CallOptions,
  { kv, output }: { readonly kv: KvClient; readonly output: Output },
): Promise<number> {
  const counts = { applied: 0, changed: 0, ignored: 0 };
  const modes = new Map<string, string>();
  const apply = async ({ bytes, number }: Line): Promise<Result> => {
    const saved = jsonObject(bytes);
    const [fields, peer] = [fieldsOf(saved?.get("row")), saved?.get("peer")];
    const bucket = fields?.get("bucket");
    if (!fields || typeof bucket !== "string" || !Array.isArray(peer) || !peer.every(fieldsOf))
      throw new CliError(EXIT.usage, `line ${number} is not from 'kv mirror reseed --save'`);
    if (saved?.get("kind") !== "unreplicated") return "ignored";
    if (!modes.has(bucket)) modes.set(bucket, (await kv.admin.bucket(bucket, options)).mode);
    const row = withExplicitExpiries(parseRow(fields));
    const key = { row, peer, isStrong: modes.get(bucket) === "strong" };
    const result = await writeUnlessChanged(key, { ...options, bucket }, kv);
    if (result === "changed") await output.note(`line ${number}: skipped a key that has changed`);
    return result;
  };
  for await (const result of ordered(linesOf(chunks), CONCURRENT_KEYS, apply)) counts[result] += 1;
  const text = `applied ${counts.applied}, changed since the save ${counts.changed}, expired or of another kind ${counts.ignored}\n`;
  await output.list(counts, [counts], () => output.data(text));
  return EXIT.ok;
}

/** An ETag or a causal context also protects a write that arrives after the read. `lww` has neither. */
async function writeUnlessChanged(
  { row, peer, isStrong }: { row: Row; peer: readonly ComparedVersion[]; isStrong: boolean },
  options: CallOptions & { readonly bucket: string },
  kv: KvClient,
): Promise<Result> {
  const read = await kv.get(row.key, options);
  const nowMs = Date.now();
  const living = peer.filter((it) => !it.deleted && (it.expiresAtMs ?? Infinity) > nowMs);
  const present = contentsOf(read);
  const writeIds = (read.kind === "absent" ? [read] : present).flatMap((it) => it.writeId ?? []);
  const hasNewWrite = writeIds.some((id) => !peer.some(({ writeId }) => writeId === id));
  if (hasNewWrite || present.length < living.length) return "changed";
  const contents = unexpiredOf(row, nowMs);
  const condition = read.kind === "absent" ? { ifAbsent: true } : { ifMatch: read.etag };
  const guarded = {
    ...options,
    ...(isStrong ? condition : withoutUndefined({ context: read.context })),
  };
  try {
    for (const { value, contentType, contentEncoding, ...end } of contents) {
      const put = { ...guarded, contentType, contentEncoding, ...exactExpiry(end, nowMs) };
      if (value) await kv.put(row.key, value, put);
      else if (read.kind !== "absent") await kv.delete(row.key, guarded);
    }
  } catch (error) {
    if (hasCode(error, "condition-unmet")) return "changed";
    throw error;
  }
  return contents.length > 0 ? "applied" : "ignored";
}
