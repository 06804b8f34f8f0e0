import type { KeyMetadata } from "../../../../client/calls/list-page.ts";
import { typeText } from "../../../../health/usage-text.ts";
import { sizeText } from "../../../../core/config/byte-size.ts";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { linkToFolder, linkToKey } from "../names/place.ts";
import type { KeyAddress } from "../value/read-key.ts";
import type { FolderRow, Row } from "./folding.ts";
import { Ttl } from "./ttl.tsx";

interface RowLinkProps {
  readonly bucket: string;
  readonly folder: ByteText;
  readonly row: Row;
  readonly isOpen: boolean;
}

/** One row of the list: a key with its size, type and TTL, or a folder with the number of keys seen in it. */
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
