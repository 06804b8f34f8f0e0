import { useEffect, useRef } from "preact/hooks";
import { scheduleRetry } from "../retry.ts";
import { ROWS_MAX } from "./listing.ts";
import type { Listing } from "./listing.ts";

/** The "Load more" button. In an endless list, it also triggers when it scrolls into view. */
export function More({ listing, isEndless }: { listing: Listing; isEndless: boolean }) {
  const button = useRef<HTMLButtonElement>(null);
  const { rows, isBusy, isComplete, error } = listing.listed.value;
  const isFull = rows.length >= ROWS_MAX;
  // Load automatically only while the list grows. Otherwise a search without matches would scan forever.
  const rowsSeen = useRef(0);
  useEffect(() => {
    const element = button.current;
    const isStuck = rows.length <= rowsSeen.current;
    if (!isEndless || element === null || isFull || isStuck || error !== undefined)
      return undefined;
    const observer = new IntersectionObserver(([entry]) => {
      if (entry?.isIntersecting !== true) return;
      rowsSeen.current = rows.length;
      void listing.more();
    });
    observer.observe(element);
    return () => observer.disconnect();
  }, [listing, isEndless, isBusy, isFull, rows.length, error]);
  useEffect(() => scheduleRetry(error, () => void listing.more()), [listing, error]);
  if (isComplete || isBusy) return null;
  return (
    <button ref={button} type="button" class="more" onClick={() => void listing.more()}>
      {error !== undefined ? "Retry" : isFull ? "Next page" : "Load more"}
    </button>
  );
}
