import { fieldsOf, textIn } from "../../core/encoding/json-fields.ts";
import { parseBucketName } from "../../core/ids.ts";
import { jsonObject, refusalOf, type HttpResponse, type Refusal } from "../responses/response.ts";
import { readable, type HasNone } from "../responses/readable.ts";
import type { Conflict, Found } from "../responses/reading.ts";
import { contentsIn, type Contents } from "../responses/value-fields.ts";
import { checkWord } from "../arguments.ts";
import type { Call } from "../sending/call.ts";
import { ACCEPTS_PARTIAL, type ChangesPageOptions } from "./call-options.ts";
import { keyOf } from "./list-page.ts";
import { keyBytes, percentText } from "./target.ts";

/** A key that has changed. */
export interface Change {
  /** A string if the key is valid UTF-8, otherwise its bytes. */
  readonly key: string | Uint8Array;
  /** The ETag of the key's current state, including a tombstone. undefined if the nodes have no record of the key. */
  readonly etag: string | undefined;
  /** The id of the key's latest write or delete. undefined if the key has siblings or no record. */
  readonly writeId: string | undefined;
  /** The time of that write, as ISO 8601. */
  readonly lastModified: string | undefined;
  /** The key was deleted. */
  readonly deleted: boolean;
  /** The key's value has expired. */
  readonly expired: boolean;
}

/** A changed key with its current content: a value, siblings or nothing (`absent`). */
export type ChangedValue = Change & (Contents<Found> | Contents<Conflict> | AbsentContents);

interface AbsentContents extends HasNone {
  readonly kind: "absent";
}

export interface ChangesPage<Item extends Change = Change> {
  /** Each key appears at most once. The list can be empty even if more changes follow. */
  readonly changes: readonly Item[];
  /** Pass it as `since` to resume after these changes. Valid at every node. */
  readonly cursor: string;
  /** Only for a call without `since`: the cursor before these changes. Store it before you apply them one by one. */
  readonly startCursor?: string | undefined;
  /** The subscriber has caught up: there were no further changes when the nodes were queried. */
  readonly isCurrent: boolean;
  /** Only with `waitMs`: some partitions have no quorum, so the page is not current. Later pages have their changes. */
  readonly isPartial?: true | undefined;
}

/** @param options with `waitMs` the call is a long poll, and uses the separate connection pool for watches */
export function changesCall(
  bucket: string,
  options: ChangesPageOptions,
): Omit<Call<ChangesPage>, "writeId" | "timeoutMs" | "signal"> {
  const { values, waitMs } = options;
  return {
    method: "GET",
    target: targetOf(bucket, options),
    headers: options[ACCEPTS_PARTIAL] === true ? { prefer: "partial" } : {},
    body: undefined,
    isLongPoll: waitMs !== undefined,
    waitMs,
    interpret: (response) => interpretPage(response, values === true ? changedValue : onlyChange),
  };
}

function targetOf(
  bucket: string,
  { prefix = "", since, pageLimit, values, waitMs = 0 }: ChangesPageOptions,
): string {
  checkWord("a bucket's name", bucket);
  const start = percentText(keyBytes(prefix));
  const parameters = [
    ...(start === "" ? [] : [`prefix=${start}`]),
    ...(since === undefined ? [] : [`since=${encodeURIComponent(since)}`]),
    ...(pageLimit === undefined ? [] : [`limit=${encodeURIComponent(pageLimit)}`]),
    ...(values === true ? ["values"] : []),
    ...(waitMs > 0 ? ["wait"] : []),
  ];
  const query = parameters.length === 0 ? "" : `?${parameters.join("&")}`;
  return `/v1/changes/${parseBucketName(bucket)}${query}`;
}

type Fields = ReadonlyMap<string, unknown>;

function onlyChange(change: Change): Change {
  return change;
}

export function changedValue(change: Change, fields: Fields): ChangedValue | undefined {
  const isAbsent = change.deleted || change.expired;
  const contents = isAbsent ? readable<AbsentContents>({ kind: "absent" }) : contentsIn(fields);
  return contents && Object.assign(contents, change);
}

/** @returns undefined if the item is malformed */
export function changeOf<Item>(
  item: unknown,
  itemOf: (change: Change, fields: Fields) => Item,
): Item | undefined {
  const [key, fields] = [keyOf(item), fieldsOf(item)];
  if (key === undefined || fields === undefined) return undefined;
  const [deleted, expired] = [fields.get("deleted") === true, fields.get("expired") === true];
  const text = (name: string): string | undefined => textIn(fields, name);
  const [etag, writeId, lastModified] = [text("etag"), text("writeId"), text("lastModified")];
  return itemOf({ key, etag, writeId, lastModified, deleted, expired }, fields);
}

function interpretPage(
  response: HttpResponse,
  itemOf: (change: Change, fields: Fields) => Change | undefined,
): { readonly value: ChangesPage } | Refusal {
  const page = response.status === 200 ? jsonObject(response.body) : undefined;
  const [items, cursor] = [page?.get("changes"), page?.get("cursor")];
  if (!Array.isArray(items) || typeof cursor !== "string") return refusalOf(response);
  const changes = items.map((item) => changeOf(item, itemOf));
  const known = changes.filter((change) => change !== undefined);
  // Skipping a malformed change would leave an unnoticed gap in the feed.
  if (known.length < changes.length) return refusalOf(response);
  const startCursor = page && textIn(page, "startCursor");
  const isCurrent = page?.get("current") === true;
  const optional = {
    ...(startCursor !== undefined && { startCursor }),
    ...(page?.get("partial") === true && { isPartial: true as const }),
  };
  return { value: { changes: known, cursor, ...optional, isCurrent } };
}
