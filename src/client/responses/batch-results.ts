import { jsonOf } from "../../core/encoding/json-fields.ts";
import { fromBase64 } from "../../core/encoding/bytes.ts";
import { readable } from "./readable.ts";
import {
  absentIn,
  siblingsOf,
  UNTYPED,
  withLease,
  withVersion,
  type Conflict,
  type Found,
  type ReadResult,
} from "./reading.ts";
import {
  isJsonObject,
  textOf,
  type HttpResponse,
  type JsonObject,
  type QuorumFacts,
} from "./response.ts";
import type { WriteResult } from "./results.ts";

/** How a value's text and time are presented, which differs between `batch` and `get`. */
interface Presentation {
  readonly bytesOf: (text: string) => Uint8Array;
  readonly timeOf: (iso: string) => string;
}

/** @returns undefined unless the response is that of a batch with this many operations */
export function resultsOf(response: HttpResponse, count: number): readonly unknown[] | undefined {
  const json = response.status === 207 ? jsonOf(response.body) : undefined;
  const results = isJsonObject(json) ? json["results"] : undefined;
  return Array.isArray(results) && results.length === count ? results : undefined;
}

export function quorumIn({ quorum }: JsonObject): QuorumFacts | undefined {
  if (!isJsonObject(quorum)) return undefined;
  const needed = Number(quorum["needed"]);
  const acked = Number(quorum["acked"]);
  const epoch = Number(quorum["epoch"]);
  return Number.isNaN(needed + acked + epoch) ? undefined : { needed, acked, epoch };
}

/** @returns undefined unless the result is a value, siblings or `key-not-found` */
export function readingOf(result: JsonObject, presentation: Presentation): ReadResult | undefined {
  const { status, error } = result;
  const context = textOf(result["context"]);
  if (isJsonObject(error)) {
    return error["code"] === "key-not-found" ? absentIn(error, context) : undefined;
  }
  const quorum = quorumIn(result);
  if ((status !== 200 && status !== 300) || quorum === undefined) return undefined;
  const etag = textOf(result["etag"]);
  if (result["siblings"] !== undefined) {
    const siblings = siblingsOf(result["siblings"]);
    return siblings && readable<Conflict>({ kind: "siblings", siblings, etag, context, quorum });
  }
  const text = textOf(result["value"]);
  const value =
    text === undefined ? fromBase64(textOf(result["value64"]) ?? "-") : presentation.bytesOf(text);
  if (value === undefined) return undefined;
  const lastModified = textOf(result["lastModified"]);
  const found = readable<Found>({
    kind: "value",
    value,
    contentType: textOf(result["contentType"]) ?? UNTYPED,
    contentEncoding: textOf(result["contentEncoding"]),
    etag,
    lastModified: lastModified === undefined ? undefined : presentation.timeOf(lastModified),
    expiresAt: textOf(result["expiresAt"]),
    writeId: textOf(result["writeId"]),
    context,
    quorum,
  });
  return withVersion(withLease(found, result["lease"]), textOf(result["version"]));
}

/** The result of a successful put or delete. */
export function writtenOf(
  { etag, context, expiresAt, fencingToken, removed }: JsonObject,
  quorum: QuorumFacts,
): Omit<WriteResult, "attempts" | "writeId"> {
  const written = { etag: textOf(etag), context: textOf(context), quorum };
  if (typeof expiresAt === "string") Object.assign(written, { expiresAt });
  if (typeof fencingToken === "number") Object.assign(written, { fencingToken });
  if (typeof removed === "boolean") Object.assign(written, { removed });
  return written;
}
