import type { KeyMetadata } from "../../../../client/calls/list-page.ts";
import { requestJson } from "../../../parts/request.ts";
import { byteTextOf, percentOf, type ByteText, type NamedKey } from "../names/byte-text.ts";
import { REQUEST_TIMEOUT_MS } from "../timeout.ts";
import { PAGE_KEYS, type ReadPage } from "./listing.ts";

interface ListResponse {
  readonly keys: readonly (NamedKey & KeyMetadata)[];
  readonly cursor: string | null;
}

export function pagesOf(bucket: string, prefix: ByteText, limit: number = PAGE_KEYS): ReadPage {
  return async (start, signal) => {
    const query = [
      `prefix=${percentOf(prefix)}`,
      "metadata",
      `limit=${limit}`,
      `timeout=${REQUEST_TIMEOUT_MS}`,
    ];
    if (start !== undefined) {
      query.push("from" in start ? `from=${percentOf(start.from)}` : `cursor=${start.cursor}`);
    }
    const { keys, cursor } = await requestJson<ListResponse>(
      `v1/kv/${bucket}/?${query.join("&")}`,
      {
        signal,
      },
    );
    const metadata = new Map(keys.map((listed) => [byteTextOf(listed), listed]));
    return { keys: [...metadata.keys()], metadata, cursor: cursor ?? undefined };
  };
}
