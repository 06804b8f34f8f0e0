import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { linkToFolder, linkToKey } from "../names/place.ts";
import type { FolderRow, Row } from "./folding.ts";

interface RowLinkProps {
  readonly bucket: string;
  readonly folder: ByteText;
  readonly row: Row;
  readonly isOpen: boolean;
}

/** One row of the list: a key, or a folder with the number of keys seen in it. */
export function RowLink({ bucket, folder, row, isOpen }: RowLinkProps) {
  const name = row.kind === "key" ? row.key : row.prefix;
  const label = labelOf(name.slice(folder.length));
  const href = row.kind === "key" ? linkToKey(bucket, name) : linkToFolder(bucket, name);
  return (
    <li>
      <a class={row.kind} href={href} title={label} aria-current={isOpen ? "true" : undefined}>
        <span class="name">{label === "" ? `${labelOf(folder)} (exact key)` : label}</span>
        {row.kind === "folder" && <span class="soft small">{keysText(row)}</span>}
      </a>
    </li>
  );
}

function keysText({ keys, hasMore }: FolderRow): string {
  return `${keys.toLocaleString("en")}${hasMore ? "+" : ""} ${keys === 1 ? "key" : "keys"}`;
}
