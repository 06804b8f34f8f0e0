import { keepPreviousData, useInfiniteQuery } from "@tanstack/preact-query";
import {
  historyPageOf,
  type HistoryPage,
  type ValueVersion,
} from "../../../../client/calls/history-calls.ts";
import { fieldsOf } from "../../../../core/encoding/json-fields.ts";
import { requestJson } from "../../../parts/request.ts";
import { percentOf } from "../names/byte-text.ts";
import { REQUEST_TIMEOUT_MS } from "../timeout.ts";
import type { KeyAddress } from "../value/read-key.ts";

const PAGE_LIMIT = 20;

type Page = Omit<HistoryPage<ValueVersion>, "quorum">;

/** A key's versions with their values, page by page. @param etag the key's: when it changes, they are read again */
export function useVersions(address: KeyAddress, etag: string | undefined) {
  return useInfiniteQuery({
    queryKey: ["history", address.bucket, address.key, etag],
    queryFn: ({ pageParam, signal }) => readPage(address, pageParam, signal),
    initialPageParam: "",
    getNextPageParam: ({ cursor }) => cursor,
    placeholderData: keepPreviousData,
    structuralSharing: false,
  });
}

async function readPage(
  { bucket, key }: KeyAddress,
  cursor: string,
  signal: AbortSignal,
): Promise<Page> {
  const from = cursor === "" ? "" : `&cursor=${encodeURIComponent(cursor)}`;
  const query = `key=${percentOf(key)}&values&limit=${PAGE_LIMIT}&timeout=${REQUEST_TIMEOUT_MS}${from}`;
  const page = historyPageOf(
    fieldsOf(await requestJson(`v1/history/${bucket}?${query}`, { signal })),
  );
  if (page === undefined)
    throw new Error("The node returned an invalid response. Reload the page.");
  return page as Page;
}
