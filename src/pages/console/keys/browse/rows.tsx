import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useRef } from "preact/hooks";
import type { KeyMetadata } from "../../../../client/calls/list-page.ts";
import { sizeText } from "../../../../core/config/byte-size.ts";
import { typeText } from "../../../../health/usage-text.ts";
import { labelOf } from "../names/label.ts";
import { linkOf, type KeysPlace, type ListPlace } from "../names/place.ts";
import type { KeyAddress } from "../value/read-key.ts";
import type { Row } from "./listing.ts";
import type { Listed } from "./use-listing.ts";
import { Ttl } from "./ttl.tsx";
import { ErrorNotice } from "../../../parts/error-notice.tsx";

export interface ListProps {
  readonly bucket: string;
  readonly place: KeysPlace;
}

interface RowsProps extends ListProps {
  readonly listed: Listed;
  /** Shown instead of the rows if there are none. */
  readonly nothing: ComponentChildren;
  /** Loads more rows when the user scrolls to the end. */
  readonly isEndless?: boolean;
}

export function Rows({ bucket, place, listed, nothing, isEndless = false }: RowsProps) {
  const { pages, rowCount, rowsBefore, hasMore, error, previous, element } = listed;
  return (
    <>
      {rowsBefore > 0 && (
        <button type="button" class="previous" onClick={previous}>
          Previous page
        </button>
      )}
      {pages.length > 0 && rowCount === 0 && !hasMore && error === null && (
        <p class="nothing soft">{rowsBefore > 0 ? "There are no further keys." : nothing}</p>
      )}
      <ul ref={element} class="rows" onKeyDown={moveByArrows}>
        {pages.map(({ rows }, index) => (
          <Group key={index} bucket={bucket} place={place} rows={rows} />
        ))}
      </ul>
      <More listed={listed} isEndless={isEndless} />
      <div class="count">
        {error !== null && <ErrorNotice error={error} />}
        <p class="soft small" role="status">
          {countText(listed)}
        </p>
      </div>
    </>
  );
}

/** Memoises the rows of a page, which keeps lists with thousands of rows fast. */
function Group({ bucket, place, rows }: ListProps & { readonly rows: readonly Row[] }) {
  const { key, folder, separator, search, isSubstringSearch } = place;
  const open = rows.find(({ name, metadata }) => name === key && metadata !== undefined);
  const drawn = useMemo(() => {
    const list = { folder, separator, search, isSubstringSearch };
    return rows.map((row) => (
      <RowLink key={row.name} bucket={bucket} list={list} row={row} isOpen={row === open} />
    ));
  }, [bucket, folder, separator, search, isSubstringSearch, rows, open]);
  return <>{drawn}</>;
}

function countText({ pages, rowCount, rowsBefore, isBusy, hasMore, error }: Listed): string {
  if (isBusy) return "Loading…";
  const scanned = pages.reduce((count, page) => count + page.scanned, 0);
  if (scanned === 0) return "";
  if (pages[0]?.isAboveGrants === true)
    return "Only the folders that lead to your grants are shown";
  const first = rowsBefore === 0 ? "" : `${(rowsBefore + 1).toLocaleString("en")} to `;
  const read = scanned === rowCount ? "" : `, ${scanned.toLocaleString("en")} scanned`;
  const state = error !== null ? "may be out of date" : hasMore ? "more available" : "end of list";
  return `${first}${(rowsBefore + rowCount).toLocaleString("en")} shown${read} (${state})`;
}

function moveByArrows(event: KeyboardEvent): void {
  const step = { ArrowDown: "nextElementSibling", ArrowUp: "previousElementSibling" } as const;
  const way = event.key === "ArrowDown" || event.key === "ArrowUp" ? step[event.key] : undefined;
  const row = event.target instanceof Element ? event.target.closest("li") : null;
  if (way === undefined || row === null) return;
  row[way]?.querySelector("a")?.focus();
  event.preventDefault();
}

/** The "Load more" button. In an endless list, it also triggers when it scrolls into view. */
function More({ listed, isEndless }: { listed: Listed; isEndless: boolean }) {
  const button = useRef<HTMLButtonElement>(null);
  const { pages, isBusy, isFull, hasMore, error, more } = listed;
  // Load automatically only while the list grows. Otherwise a long run of deleted keys would be scanned unasked.
  const isGrowing = (pages.at(-1)?.rows.length ?? 0) > 0;
  const isAutomatic = isEndless && isGrowing && !isFull && !isBusy && error === null;
  useEffect(() => {
    if (!isAutomatic || button.current === null) return undefined;
    const observer = new IntersectionObserver(([entry]) => entry?.isIntersecting && more());
    observer.observe(button.current);
    return () => observer.disconnect();
  }, [isAutomatic, pages]);
  if (!hasMore && error === null) return null;
  return (
    <button ref={button} type="button" class="more" disabled={isBusy} onClick={more}>
      {error !== null ? "Retry" : isFull ? "Next page" : "Load more"}
    </button>
  );
}

interface RowLinkProps {
  readonly bucket: string;
  readonly list: ListPlace;
  readonly row: Row;
  readonly isOpen: boolean;
}

/** One row of the list: a key with its size, type and TTL, or a folder. */
function RowLink({ bucket, list, row: { name, metadata }, isOpen }: RowLinkProps) {
  const label = labelOf(name.slice(list.folder.length));
  const isFolder = metadata === undefined;
  return (
    <li>
      <a
        class={isFolder ? "folder" : "key"}
        href={linkOf({ ...list, bucket, ...(isFolder ? { folder: name } : { key: name }) })}
        title={label}
        aria-current={isOpen ? "true" : undefined}
      >
        <span class="name">{label === "" ? `${labelOf(name)} (exact key)` : label}</span>
      </a>
      {!isFolder && <Metadata address={{ bucket, key: name }} metadata={metadata} />}
    </li>
  );
}

/** Outside the link, so that the link's accessible name is the key alone. */
function Metadata({
  address,
  metadata,
}: {
  readonly address: KeyAddress;
  readonly metadata: KeyMetadata;
}) {
  const { expiresAt, size } = metadata;
  const facts = [size === undefined ? undefined : sizeText(size), typeText(metadata)];
  return (
    <p class="metadata soft">
      <span>{facts.filter((fact) => fact !== undefined).join(" · ")}</span>
      {expiresAt !== undefined && <Ttl key={expiresAt} address={address} listed={expiresAt} />}
    </p>
  );
}
