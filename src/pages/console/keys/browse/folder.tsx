import { useState } from "preact/hooks";
import type { ByteText } from "../names/byte-text.ts";
import type { Row } from "./folding.ts";
import { inFolder } from "./collectors.ts";
import { pagesOf } from "./read-page.ts";
import { Rows } from "./rows.tsx";
import { SEPARATORS } from "./separator.ts";
import type { Separator } from "./separator.ts";
import { useListing } from "./use-listing.ts";

interface FolderProps {
  readonly bucket: string;
  readonly folder: ByteText;
  readonly open: ByteText | undefined;
}

/** The folders and keys directly in a folder. */
export function Folder({ bucket, folder, open }: FolderProps) {
  const [separator, setSeparator] = useState<Separator>();
  const listing = useListing(
    () => [pagesOf(bucket, folder), inFolder(folder, separator)],
    [bucket, folder, separator],
  );
  return (
    <>
      <Rows
        bucket={bucket}
        folder={folder}
        open={open}
        listing={listing}
        nothing={folder === "" ? "This bucket has no keys yet." : "This folder is empty."}
        isEndless
      />
      {(separator !== undefined || hasBoth(listing.listed.value.rows, folder)) && (
        <label class="separator small">
          <span>Folder separator</span>
          <select
            value={separator ?? ""}
            onChange={({ currentTarget: { value } }) =>
              setSeparator(SEPARATORS.find((sign) => sign === value))
            }
          >
            <option value="">/ or :</option>
            {SEPARATORS.map((sign) => (
              <option key={sign}>{sign}</option>
            ))}
          </select>
        </label>
      )}
    </>
  );
}

/** Whether the names contain both separators, so that the choice of separator matters. */
function hasBoth(rows: readonly Row[], folder: ByteText): boolean {
  const names = rows.map((row) => (row.kind === "key" ? row.key : row.prefix));
  return SEPARATORS.every((sign) => names.some((name) => name.includes(sign, folder.length)));
}
