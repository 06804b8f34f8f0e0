import { fromBase64url } from "../../core/encoding/bytes.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import {
  jsonObject,
  quorumOf,
  refusalOf,
  type HttpResponse,
  type QuorumFacts,
  type Refusal,
} from "../responses/response.ts";
import type { Conflict, Found } from "../responses/reading.ts";
import { readingIn } from "../responses/value-fields.ts";
import type { ListOptions } from "./call-options.ts";

/** A page of a bucket's keys, in byte order or its reverse. */
export interface ListPage {
  /** Each key is a string if it is valid UTF-8, otherwise bytes. Other calls accept either form. */
  readonly keys: readonly (string | Uint8Array)[];
  /** With a `delimiter`: the folders, in the same order and form as the keys. Each can be the `prefix` of a listing. */
  readonly folders: readonly (string | Uint8Array)[];
  /** The cursor for the next page; undefined on the last page. */
  readonly cursor: string | undefined;
  readonly quorum: QuorumFacts;
}

/** A key with the value or siblings that `get` would return. */
export type KeyValue = (Found | Conflict) & { readonly key: string | Uint8Array };

/** A page of keys with their values. */
export interface ValuesPage extends ListPage {
  /** In the order of the keys. */
  readonly entries: readonly KeyValue[];
}

/** What a listing knows of a value without reading it. */
export interface KeyMetadata {
  /** In bytes; for siblings, their total. Absent if it is unknown. */
  readonly size?: number;
  /** Set if the key has siblings. The fields below are then absent. */
  readonly siblingCount?: number;
  readonly contentType?: string;
  readonly contentEncoding?: string;
  /** ISO 8601 times. */
  readonly lastModified?: string;
  readonly expiresAt?: string;
  /** Set for a held lock, leadership or registration. */
  readonly lease?: true | undefined;
}

/** A page of keys with their metadata. */
export interface MetadataPage extends ListPage {
  /** In the order of the keys. */
  readonly metadata: readonly KeyMetadata[];
}

/** The number of keys in a part of a range. */
export interface CountPage extends Pick<ListPage, "cursor"> {
  readonly count: number;
}

type Interpreted<Page> = { readonly value: Page } | Refusal;

/** The parser for the kind of page that these options request. */
export function interpreterOf({
  values,
  metadata,
}: Pick<ListOptions, "values" | "metadata">): (response: HttpResponse) => Interpreted<ListPage> {
  if (values === true) return interpretValues;
  return metadata === true ? interpretMetadata : interpretList;
}

export function interpretCount(response: HttpResponse): Interpreted<CountPage> {
  const fields = response.status === 200 ? jsonObject(response.body) : undefined;
  const [count, cursor] = [fields?.get("count"), fields?.get("cursor")];
  if (typeof count !== "number" || (cursor !== null && typeof cursor !== "string"))
    return refusalOf(response);
  return { value: { count, cursor: cursor ?? undefined } };
}

function interpretList(response: HttpResponse): Interpreted<ListPage> {
  return interpretPage(response, (keys) => ({ keys }));
}

function interpretMetadata(response: HttpResponse): Interpreted<MetadataPage> {
  return interpretPage(response, (keys, items) => ({
    keys,
    metadata: items.map((item): KeyMetadata => {
      const fields = [...(fieldsOf(item) ?? [])];
      return Object.fromEntries(fields.filter(([name]) => name !== "key" && name !== "key64"));
    }),
  }));
}

function interpretValues(response: HttpResponse): Interpreted<ValuesPage> {
  return interpretPage(response, (keys, items, quorum) => {
    const entries = items.map((item, at): KeyValue | undefined => {
      const found = readingIn(fieldsOf(item) ?? new Map(), quorum);
      const key = keys[at];
      return found && key !== undefined ? Object.assign(found, { key }) : undefined;
    });
    const valid = entries.filter((entry) => entry !== undefined);
    return valid.length === items.length ? { keys, entries: valid } : undefined;
  });
}

function interpretPage<Content extends object>(
  response: HttpResponse,
  contentOf: (
    keys: ListPage["keys"],
    items: readonly unknown[],
    quorum: QuorumFacts,
  ) => Content | undefined,
): Interpreted<Content & Pick<ListPage, "folders" | "cursor" | "quorum">> {
  const quorum = quorumOf(response);
  const fields = response.status === 200 ? jsonObject(response.body) : undefined;
  const items: unknown = fields?.get("keys");
  const cursor = fields?.get("cursor");
  if (!Array.isArray(items) || quorum === undefined) return refusalOf(response);
  const keys = items.map(keyOf).filter((key) => key !== undefined);
  const content = keys.length === items.length ? contentOf(keys, items, quorum) : undefined;
  const folders = foldersOf(fields?.get("folders") ?? []);
  if (!content || !folders || (cursor !== null && typeof cursor !== "string")) {
    return refusalOf(response);
  }
  return { value: { ...content, folders, cursor: cursor ?? undefined, quorum } };
}

/** @returns undefined unless all items are valid */
function foldersOf(items: unknown): ListPage["folders"] | undefined {
  if (!Array.isArray(items)) return undefined;
  const folders = items.flatMap((item: unknown) => {
    const fields = fieldsOf(item);
    return keyOf({ key: fields?.get("prefix"), key64: fields?.get("prefix64") }) ?? [];
  });
  return folders.length === items.length ? folders : undefined;
}

/** @returns undefined if the item has no valid key. */
export function keyOf(item: unknown): string | Uint8Array | undefined {
  if (typeof item !== "object" || item === null) return undefined;
  const { key, key64 } = item as { readonly key?: unknown; readonly key64?: unknown };
  if (typeof key === "string") return key;
  return typeof key64 === "string" ? fromBase64url(key64) : undefined;
}
