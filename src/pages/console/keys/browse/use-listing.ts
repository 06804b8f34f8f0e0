import { useInfiniteQuery } from "@tanstack/preact-query";
import type { RefObject } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { savedPosition, useListPosition } from "./list-position.ts";
import { readPage, type Listing, type Page } from "./listing.ts";
import { queryClient, retryDelayMs } from "../../node/queries.ts";

/** From this many rows on, further rows replace them. */
const ROWS_MAX = 5_000;
/** How long an outdated listing waits before it is read again, because keys may change all the time. */
const OUTDATED_MS = 3_000;

const NO_PAGES: readonly Page[] = [];

export interface Listed {
  readonly pages: readonly Page[];
  readonly rowCount: number;
  /** The number of earlier rows that were replaced. */
  readonly rowsBefore: number;
  readonly isFull: boolean;
  readonly isBusy: boolean;
  readonly hasMore: boolean;
  readonly error: Error | null;
  /** Loads more rows, or repeats the request that failed. */
  readonly more: () => void;
  /** Returns to the rows that these have replaced. */
  readonly previous: () => void;
  /** To attach to the element whose children are the rows. */
  readonly element: RefObject<HTMLUListElement | null>;
}

/** Reads a listing page by page. A refresh reads the same number of pages again, so the list keeps its position. */
export function useListing(listing: Listing): Listed {
  const [{ turns, pageCountMin }, setWanted] = useState(() => {
    const saved = savedPosition(listing);
    return { turns: saved?.turns ?? [], pageCountMin: saved?.pageCount ?? 1 };
  });
  const { start, rowsBefore } = turns.at(-1) ?? { start: {}, rowsBefore: 0 };
  // A scan is too expensive to repeat unless the user asks for it.
  const isCheap = listing.kind !== "containing";
  const query = useInfiniteQuery({
    queryKey: ["listing", listing, start],
    queryFn: ({ pageParam, signal }) => readPage(listing, pageParam, signal),
    initialPageParam: start,
    getNextPageParam: ({ next }) => next,
    refetchOnWindowFocus: isCheap,
    refetchInterval: ({ state }) =>
      state.error === null
        ? isCheap && state.isInvalidated && OUTDATED_MS
        : retryDelayMs(state.error),
  });
  const { error, isFetching: isBusy, hasNextPage: hasMore } = query;
  const pages = query.data?.pages ?? NO_PAGES;
  const rows = useMemo(() => pages.flatMap((page) => page.rows), [pages]);
  const rowCount = rows.length;
  const isFull = rowCount >= ROWS_MAX;
  const isRestoring = pages.length < pageCountMin && hasMore && !isFull;
  useEffect(() => {
    if (isRestoring && !isBusy && error === null) void query.fetchNextPage();
  }, [isRestoring, isBusy, error, pages]);
  const isLoaded = pages.length > 0 && !isRestoring;
  const extent = isLoaded ? { listing, turns, pageCount: pages.length } : undefined;
  const element = useListPosition(listing, extent, rows);
  const more = (): void => {
    const turn = { start: pages.at(-1)?.next ?? {}, rowsBefore: rowsBefore + rowCount };
    if (error !== null && !query.isFetchNextPageError) void query.refetch();
    else if (!isFull) void query.fetchNextPage();
    else setWanted({ turns: [...turns, turn], pageCountMin: 1 });
  };
  const previous = (): void => setWanted({ turns: turns.slice(0, -1), pageCountMin: 1 });
  return { pages, rowCount, rowsBefore, isFull, isBusy, hasMore, error, more, previous, element };
}

/** Reports that the page has seen another client's write, which the list should soon show too. */
export function outdateListings(): void {
  void queryClient.invalidateQueries({ queryKey: ["listing"], refetchType: "none" });
}
