import type { KeyMetadata } from "../../../../client/calls/list-page.ts";
import { Refusal } from "../../../parts/errors.ts";
import { requestJson } from "../../../parts/request.ts";
import {
  byteText,
  byteTextOf,
  percentOf,
  type ByteText,
  type NamedKey,
} from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { REQUEST_TIMEOUT_MS } from "../timeout.ts";
import { separatorOf, type Separator } from "./separator.ts";

const PAGE_KEYS = 1_000;
/** A substring search pauses after this many requests, so that one click never scans a whole large folder. */
const SCAN_REQUESTS_MAX = 10;

export type Listing = { readonly bucket: string; readonly prefix: ByteText } & (
  | { readonly kind: "keys"; readonly limit?: number }
  /** The direct keys and the subfolders. Without a separator, the first page chooses one. */
  | { readonly kind: "folder"; readonly separator: Separator | undefined }
  /** The keys that contain the text after the prefix, ignoring case, except for those that start with it there. */
  | { readonly kind: "containing"; readonly text: string }
);

export interface Row {
  /** A key, or the common prefix of a folder's keys. */
  readonly name: ByteText;
  /** undefined for a folder. */
  readonly metadata: KeyMetadata | undefined;
}

/** Where a page starts. A cursor is valid only with the separator of the page that returned it. */
export interface Start {
  readonly cursor?: string;
  readonly separator?: Separator | undefined;
}

export interface Page {
  /** In byte order. */
  readonly rows: readonly Row[];
  /** How many rows were read to find these. */
  readonly scanned: number;
  /** undefined on the last page. */
  readonly next: Start | undefined;
  /** The user may not list this prefix, so the rows are only the folders that lead to its grants. */
  readonly isAboveGrants?: true;
}

interface ListResponse {
  readonly keys: readonly (NamedKey & KeyMetadata)[];
  readonly folders?: readonly ({ readonly prefix: string } | { readonly prefix64: string })[];
  readonly cursor: string | null;
}

export async function readPage(listing: Listing, start: Start, signal: AbortSignal): Promise<Page> {
  try {
    return await listPage(listing, start, signal);
  } catch (error) {
    const prefixes = error instanceof Refusal ? error.problem["prefixes"] : undefined;
    const rows = Array.isArray(prefixes) ? foldersToGrants(listing, prefixes.map(String)) : [];
    if (rows.length === 0) throw error;
    return { rows, scanned: rows.length, next: undefined, isAboveGrants: true };
  }
}

/** The next step towards each granted prefix below the listing's. */
function foldersToGrants(listing: Listing, prefixes: readonly string[]): readonly Row[] {
  if (listing.kind === "containing") return [];
  const { prefix } = listing;
  const below = prefixes.map(byteText).filter((granted) => granted.startsWith(prefix));
  const chosen = listing.kind === "folder" ? listing.separator : undefined;
  const separator = chosen ?? separatorOf(prefix, below);
  const folders = below.map((granted) => {
    const end = granted.indexOf(separator, prefix.length);
    return end < 0 ? granted : granted.slice(0, end + 1);
  });
  return [...new Set(folders)].toSorted().map((name) => ({ name, metadata: undefined }));
}

function listPage(listing: Listing, start: Start, signal: AbortSignal): Promise<Page> {
  switch (listing.kind) {
    case "keys":
      return requestPage(listing, start, signal);
    case "folder":
      return start.cursor === undefined
        ? firstOfFolder(listing, signal)
        : requestPage(listing, start, signal);
    case "containing":
      return scan(listing, start, signal);
  }
}

async function firstOfFolder(
  listing: Extract<Listing, { kind: "folder" }>,
  signal: AbortSignal,
): Promise<Page> {
  const { prefix, separator = separatorOf(prefix, []) } = listing;
  const page = await requestPage(listing, { separator }, signal);
  const names = page.rows.map(({ name }) => name);
  const fitting = listing.separator ?? separatorOf(prefix, names);
  return fitting === separator ? page : requestPage(listing, { separator: fitting }, signal);
}

async function scan(
  listing: Extract<Listing, { kind: "containing" }>,
  start: Start,
  signal: AbortSignal,
): Promise<Page> {
  const { prefix, text } = listing;
  const isMatch = ({ name }: Row): boolean => {
    const label = labelOf(name.slice(prefix.length));
    return !label.startsWith(text) && label.toLowerCase().includes(text.toLowerCase());
  };
  const rows: Row[] = [];
  let scanned = 0;
  let next: Start | undefined = start;
  for (let requests = 0; requests < SCAN_REQUESTS_MAX && next !== undefined; requests++) {
    const page: Page = await requestPage(listing, next, signal);
    rows.push(...page.rows.filter(isMatch));
    scanned += page.scanned;
    next = page.next;
    if (rows.length >= PAGE_KEYS) break;
  }
  return { rows, scanned, next };
}

async function requestPage(
  { bucket, prefix, limit = PAGE_KEYS }: Listing & { readonly limit?: number },
  { cursor, separator }: Start,
  signal: AbortSignal,
): Promise<Page> {
  const query = [
    `prefix=${percentOf(prefix)}&metadata&limit=${limit}&timeout=${REQUEST_TIMEOUT_MS}`,
  ];
  if (separator !== undefined) query.push(`delimiter=${separator}`);
  if (cursor !== undefined) query.push(`cursor=${cursor}`);
  const page = await requestJson<ListResponse>(`v1/kv/${bucket}/?${query.join("&")}`, { signal });
  const keys = page.keys.map((listed): Row => ({ name: byteTextOf(listed), metadata: listed }));
  const folders = (page.folders ?? []).map((folder): Row => {
    const named = "prefix" in folder ? { key: folder.prefix } : { key64: folder.prefix64 };
    return { name: byteTextOf(named), metadata: undefined };
  });
  const rows = [...keys, ...folders].toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const next = page.cursor === null ? undefined : { cursor: page.cursor, separator };
  return { rows, scanned: rows.length, next };
}
