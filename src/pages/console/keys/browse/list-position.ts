// A reload or Back returns to the same rows. The browser cannot do that, because they are loaded later.
import type { RefObject } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { setViewState, viewState } from "../../navigation/entry.ts";
import { address } from "../../navigation/place.ts";
import type { ByteText } from "../names/byte-text.ts";
import type { Listing, Row, Start } from "./listing.ts";

const SAVE_INTERVAL_MS = 400;
/** Rows get their true height only when they are first drawn, which moves those below them. */
const SCROLL_FRAMES = 4;

/** One click on "Next page". */
export interface Turn {
  readonly start: Start;
  readonly rowsBefore: number;
}

/** The rows of a listing that are loaded. */
export interface Extent {
  readonly listing: Listing;
  readonly turns: readonly Turn[];
  readonly pageCount: number;
}

interface Position extends Extent {
  /** The first row in view; undefined if the list is not scrolled. */
  readonly top: ByteText | undefined;
}

/** The position that the current history entry has for this listing. */
export function savedPosition(listing: Listing): Position | undefined {
  const saved = viewState(listing.kind) as Position | undefined;
  return JSON.stringify(saved?.listing) === JSON.stringify(listing) ? saved : undefined;
}

/**
 * Scrolls to the saved position, and from then on keeps it up to date.
 *
 * @param extent undefined while rows are missing for the saved position
 * @returns the ref to attach to the element whose children are the rows
 */
export function useListPosition(
  listing: Listing,
  extent: Extent | undefined,
  rows: readonly Row[],
): RefObject<HTMLUListElement | null> {
  const element = useRef<HTMLUListElement>(null);
  const top = useRef(savedPosition(listing)?.top);
  const phase = useRef<"waiting" | "scrolling" | "restored">("waiting");
  useLayoutEffect(() => {
    const list = element.current;
    if (list === null || extent === undefined) return undefined;
    const save = (): void => {
      // On a phone, an open key hides the list.
      const isShown = list.offsetParent !== null;
      if (isShown && phase.current === "restored") top.current = rows[topIndexOf(list)]?.name;
      if (isShown && phase.current === "waiting") {
        phase.current = "scrolling";
        void scrollTo(list, rows, top.current).then(() => (phase.current = "restored"));
      }
      setViewState(listing.kind, { ...extent, top: top.current } satisfies Position);
    };
    save();
    const timer = setInterval(save, SAVE_INTERVAL_MS);
    // A click may leave this entry.
    addEventListener("click", save, { capture: true });
    return () => {
      clearInterval(timer);
      removeEventListener("click", save, { capture: true });
    };
  }, [extent, rows, address.value]);
  return element;
}

/** @returns -1 if the first row is in view, or none is */
function topIndexOf(list: HTMLElement): number {
  const edge = topEdgeOf(list);
  const { top, bottom } = list.getBoundingClientRect();
  if (top >= edge || bottom <= edge) return -1;
  return [...list.children].findIndex((row) => row.getBoundingClientRect().bottom > edge + 1);
}

/** Scrolls to the row, or to the next one if its key has been deleted. */
async function scrollTo(
  list: HTMLElement,
  rows: readonly Row[],
  top: ByteText | undefined,
): Promise<void> {
  if (top === undefined) return;
  const row = list.children[rows.findIndex(({ name }) => name >= top)] ?? list.lastElementChild;
  for (let frame = 0; frame < SCROLL_FRAMES && row?.isConnected === true; frame++) {
    (scrollerOf(list) ?? window).scrollBy(0, row.getBoundingClientRect().top - topEdgeOf(list));
    await new Promise(requestAnimationFrame);
  }
}

function topEdgeOf(list: HTMLElement): number {
  return scrollerOf(list)?.getBoundingClientRect().top ?? 0;
}

/** @returns undefined if the whole page scrolls, as on a phone */
function scrollerOf(list: HTMLElement): Element | undefined {
  const box = list.closest(".list");
  return box !== null && box.scrollHeight > box.clientHeight ? box : undefined;
}
