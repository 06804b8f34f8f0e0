import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useRef } from "preact/hooks";
import type { KeyMetadata } from "../../../../client/calls/list-page.ts";
import { sizeText } from "../../../../core/config/byte-size.ts";
import { typeText } from "../../../../health/usage-text.ts";
import { ErrorNotice } from "../../../parts/notice.tsx";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { linkToFolder, linkToKey } from "../names/place.ts";
import type { KeyAddress } from "../value/read-key.ts";
import type { Row, FolderRow } from "./folding.ts";
import { scheduleRetry } from "../retry.ts";
import { ROWS_MAX, type Listed, type Listing } from "./listing.ts";
import { Ttl } from "./ttl.tsx";

/** The number of rows that are rendered as one memoised group. */
const GROUP_ROWS = 200;

export interface FolderProps {
  readonly bucket: string;
  /** The prefix that is removed from the displayed names. */
  readonly folder: ByteText;
  readonly open: ByteText | undefined;
}

interface RowsProps extends FolderProps {
  readonly listing: Listing;
  /** Shown instead of the rows if there are none. */
  readonly nothing: ComponentChildren;
  /** Loads more rows when the user scrolls to the end. */
  readonly isEndless?: boolean;
}

export function Rows({ bucket, folder, open, listing, nothing, isEndless = false }: RowsProps) {
  const listed = listing.listed.value;
  const { rows, isComplete, error } = listed;
  const groups = Array.from({ length: Math.ceil(rows.length / GROUP_ROWS) }, (_, index) =>
    rows.slice(index * GROUP_ROWS, (index + 1) * GROUP_ROWS),
  );
  return (
    <>
      {rows.length === 0 && isComplete && <p class="nothing soft">{nothing}</p>}
      <ul class="rows" onKeyDown={moveByArrows}>
        {groups.map((group, index) => (
          <Group key={index} bucket={bucket} folder={folder} rows={group} open={open} />
        ))}
      </ul>
      {error !== undefined && <ErrorNotice error={error} />}
      <More listing={listing} isEndless={isEndless} />
      <p class="count soft small" role="status">
        {countText(listed)}
      </p>
    </>
  );
}

interface GroupProps extends Pick<RowsProps, "bucket" | "folder" | "open"> {
  readonly rows: readonly Row[];
}

/** Memoises a group of rows, which keeps lists with thousands of rows fast. */
function Group({ bucket, folder, rows, open }: GroupProps) {
  const openHere = rows.some((row) => row.kind === "key" && row.key === open) ? open : undefined;
  const drawn = useMemo(
    () =>
      rows.map((row) => (
        <RowLink
          key={row.kind === "key" ? `k${row.key}` : `f${row.prefix}`}
          bucket={bucket}
          folder={folder}
          row={row}
          isOpen={row.kind === "key" && row.key === openHere}
        />
      )),
    [bucket, folder, rows[0], rows.at(-1), rows.length, openHere],
  );
  return <>{drawn}</>;
}

function countText({ rows, rowsBefore, keysRead, isBusy, isComplete }: Listed): string {
  const read = `${keysRead.toLocaleString("en")} ${keysRead === 1 ? "key" : "keys"} scanned`;
  if (isBusy) return keysRead === 0 ? "Loading…" : `${read} so far…`;
  if (keysRead === 0) return "";
  const last = rowsBefore + rows.length;
  const first = rowsBefore === 0 ? "" : `${(rowsBefore + 1).toLocaleString("en")} to `;
  const shown = `${first}${last.toLocaleString("en")} shown, ${read}`;
  return isComplete ? `${shown} (end of list)` : `${shown} (more available)`;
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
function More({ listing, isEndless }: { listing: Listing; isEndless: boolean }) {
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

interface RowLinkProps {
  readonly bucket: string;
  readonly folder: ByteText;
  readonly row: Row;
  readonly isOpen: boolean;
}

/** One row of the list: a key with its size, type and TTL, or a folder with the number of keys seen in it. */
function RowLink({ bucket, folder, row, isOpen }: RowLinkProps) {
  const name = row.kind === "key" ? row.key : row.prefix;
  const label = labelOf(name.slice(folder.length));
  const href = row.kind === "key" ? linkToKey(bucket, name) : linkToFolder(bucket, name);
  return (
    <li>
      <a class={row.kind} href={href} title={label} aria-current={isOpen ? "true" : undefined}>
        <span class="name">{label === "" ? `${labelOf(folder)} (exact key)` : label}</span>
        {row.kind === "folder" && <span class="soft small">{keysText(row)}</span>}
      </a>
      {row.kind === "key" && row.metadata !== undefined && (
        <Metadata address={{ bucket, key: row.key }} metadata={row.metadata} />
      )}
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
      {expiresAt !== undefined && <Ttl key={expiresAt} address={address} listed={metadata} />}
    </p>
  );
}

function keysText({ keys, hasMore }: FolderRow): string {
  return `${keys.toLocaleString("en")}${hasMore ? "+" : ""} ${keys === 1 ? "key" : "keys"}`;
}
