import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { fieldsOf, textIn } from "../../core/encoding/json-fields.ts";
import { parseBucketName, parseKey } from "../../core/ids.ts";
import { checkBucket, checkOptions, isTextOrBytes, shown, spreadable } from "../arguments.ts";
import { readable, type HasNone } from "../responses/readable.ts";
import type { Found } from "../responses/reading.ts";
import {
  jsonObject,
  quorumOf,
  refusalOf,
  type HttpResponse,
  type QuorumFacts,
  type Refusal,
} from "../responses/response.ts";
import { contentsIn } from "../responses/value-fields.ts";
import type { CallOptions, Moment } from "./call-options.ts";
import { interpretObject, type ConfigCall } from "./config-call.ts";
import { keyOf } from "./list-page.ts";
import { OPTIONS } from "./option-names.ts";
import { keyBytes, momentText, percentText } from "./target.ts";

/** One key, or all keys with a prefix. */
export type HistoryScope = string | Uint8Array | { readonly prefix: string | Uint8Array };

export interface HistoryOptions extends CallOptions {
  /** Only the versions that were written after this moment. Default: all that are kept. */
  readonly since?: Moment | undefined;
  /** Also returns each version's value. Pages may then be shorter. */
  readonly values?: boolean | undefined;
  /** Maximum versions per page, 1 to 1,000. Default 1,000. */
  readonly pageLimit?: number | undefined;
  /** The `cursor` of an earlier page with the same arguments, to continue after it. */
  readonly cursor?: string | undefined;
}

export interface PurgeOptions extends CallOptions {
  /** Confirms that the empty prefix, and so the whole bucket, is meant. */
  readonly all?: boolean | undefined;
}

/** One write or delete of a key. */
export interface KeyVersion {
  /** A string if the key is valid UTF-8, otherwise its bytes. */
  readonly key: string | Uint8Array;
  /** Pass it as `at` to read the key as this version left it. */
  readonly etag: string;
  readonly writeId: string;
  /** When it was written, as ISO 8601. */
  readonly lastModified: string;
  /** Who wrote it. undefined without users, if the cluster wrote it, or if it is older than the history. */
  readonly user: string | undefined;
  readonly deleted: boolean;
  /** No later version has replaced it. */
  readonly isCurrent: boolean;
  /** A full disk could not keep its value. */
  readonly isValueDropped: boolean;
  /** Of the value, in bytes; undefined without one. */
  readonly size: number | undefined;
  readonly contentType: string | undefined;
  readonly contentEncoding: string | undefined;
  readonly expiresAt: string | undefined;
  /** It was a lock, leadership or registration. */
  readonly lease: boolean;
}

type Deleted = HasNone & { readonly kind: "absent" };

/** A version with its value, or `absent` for a delete or a dropped value. */
export type ValueVersion = KeyVersion & (Pick<Found, "json" | "kind" | "text" | "value"> | Deleted);

export interface HistoryPage<Item extends KeyVersion = KeyVersion> {
  /** Key by key, and newest first within a key. The keys are in order only without `since`. A page can be empty without being the last. */
  readonly versions: readonly Item[];
  /** undefined on the last page. */
  readonly cursor: string | undefined;
  /** The bucket's mode. */
  readonly mode: string;
  /** The option `since` as an ISO 8601 time, which the node has worked out if it was an age. */
  readonly since: string | undefined;
  /** The earliest moment that the history covers. */
  readonly earliest: string;
  /** The node's time when it began to read the page. */
  readonly now: string;
  readonly quorum: QuorumFacts;
}

export function historyCall(scope: HistoryScope, input: HistoryOptions): ConfigCall<HistoryPage> {
  checkOptions(input, OPTIONS.history, ["since"]);
  const { bucket = DEFAULT_BUCKET, cursor, pageLimit: limit, since, values } = input;
  const texts = { since: momentText("since", since), limit, cursor };
  const query = [
    scopeText(scope),
    ...Object.entries(texts).flatMap(([name, text]) =>
      text === undefined ? [] : `${name}=${encodeURIComponent(text)}`,
    ),
    ...(values === true ? ["values"] : []),
  ];
  return { ...callOf("GET", bucket, query), interpret: interpretPage };
}

export function purgeCall(
  scope: HistoryScope,
  options: PurgeOptions,
  cursor: string | null,
): ConfigCall<{ readonly purged: number; readonly cursor: string | null }> {
  checkBucket(options);
  const { all, bucket = DEFAULT_BUCKET } = spreadable(options);
  const text = scopeText(scope);
  if ((text === "prefix=") !== (all === true)) {
    throw new TypeError("to purge the whole bucket's history, pass the empty prefix and all: true");
  }
  const from = cursor === null ? [] : [`cursor=${encodeURIComponent(cursor)}`];
  return {
    ...callOf("DELETE", bucket, [all === true ? "all=true" : text, ...from]),
    interpret: (response) => interpretObject(response, "purged"),
  };
}

/** Performs `KvClient.history`: follows the cursor from page to page. */
export async function* versionsOf(
  fetchPage: (cursor: string | undefined) => Promise<HistoryPage>,
  first: string | undefined,
): AsyncGenerator<KeyVersion, void, undefined> {
  let cursor = first;
  do {
    const page = await fetchPage(cursor);
    yield* page.versions;
    cursor = page.cursor;
  } while (cursor !== undefined);
}

function callOf(method: "GET" | "DELETE", bucket: string, query: readonly string[]) {
  const target = `/v1/history/${parseBucketName(bucket)}?${query.join("&")}`;
  return { method, target, bucket, headers: {}, body: undefined };
}

function scopeText(scope: HistoryScope): string {
  if (isTextOrBytes(scope)) return `key=${percentText(parseKey(keyBytes(scope as string)))}`;
  const { prefix, ...others } = Object(scope) as { readonly prefix?: string | Uint8Array };
  if (prefix !== undefined && Object.keys(others).length === 0)
    return `prefix=${percentText(keyBytes(prefix))}`;
  throw new TypeError(
    `pass a key, or { prefix }, not ${shown(scope)}; options such as bucket are the second argument`,
  );
}

function interpretPage(response: HttpResponse): { readonly value: HistoryPage } | Refusal {
  const page = historyPageOf(response.status === 200 ? jsonObject(response.body) : undefined);
  const quorum = quorumOf(response);
  return page && quorum ? { value: { ...page, quorum } } : refusalOf(response);
}

/** @returns undefined unless all of it is valid: a version that is left out would be an unnoticed gap */
export function historyPageOf(
  fields: ReadonlyMap<string, unknown> | undefined,
): Omit<HistoryPage, "quorum"> | undefined {
  const items = fields?.get("versions");
  if (fields === undefined || !Array.isArray(items)) return undefined;
  const versions = items.flatMap((item: unknown) => versionOf(item) ?? []);
  const [cursor, mode, since, earliest, now] = ["cursor", "mode", "since", "earliest", "now"].map(
    (name) => textIn(fields, name),
  );
  if (versions.length < items.length || !mode || !earliest || !now) return undefined;
  return { versions, cursor, mode, since, earliest, now };
}

function versionOf(item: unknown): KeyVersion | undefined {
  const [key, fields] = [keyOf(item), fieldsOf(item)];
  if (key === undefined || fields === undefined) return undefined;
  const text = (name: string): string | undefined => textIn(fields, name);
  const [etag, writeId, lastModified] = [text("etag"), text("writeId"), text("lastModified")];
  if (etag === undefined || writeId === undefined || lastModified === undefined) return undefined;
  const deleted = fields.get("deleted") === true;
  const isValueDropped = fields.get("valueDropped") === true;
  const hasNone = deleted || isValueDropped;
  const version: KeyVersion = {
    key,
    etag,
    writeId,
    lastModified,
    user: text("user"),
    deleted,
    isCurrent: fields.get("current") === true,
    isValueDropped,
    size: hasNone ? undefined : Number(fields.get("size")),
    contentType: text("contentType"),
    contentEncoding: text("contentEncoding"),
    expiresAt: text("expiresAt"),
    lease: fields.get("lease") === true,
  };
  const contents = hasNone ? readable<Deleted>({ kind: "absent" }) : contentsIn(fields);
  return contents === undefined ? version : Object.assign(contents, version);
}
