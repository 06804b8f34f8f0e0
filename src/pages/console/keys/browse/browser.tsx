import { useEffect, useRef, useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { SearchField } from "../../../parts/search-field.tsx";
import { linkTo } from "../../navigation/place.ts";
import { hasUnsaved } from "../../navigation/unsaved.ts";
import { AboutBucket } from "../buckets/about-bucket.tsx";
import { buckets } from "../buckets/buckets.ts";
import { Changes } from "../changes/changes.tsx";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { linkToFolder, type KeysPlace } from "../names/place.ts";
import { KeyView } from "../key/key-view.tsx";
import { NewKey } from "../write/new-key.tsx";
import { ReadOnlyMark } from "../../node/read-only-mark.tsx";
import { canWrite } from "../../node/user.ts";
import { folderFor } from "./folder-for.ts";
import { Found } from "./found.tsx";
import { listChanged, listChanges } from "../list-changed.ts";
import { foldersOf, separatorOf, SEPARATORS, type Separator } from "./separator.ts";
import type { Row } from "./folding.ts";
import { inFolder } from "./collectors.ts";
import { pagesOf } from "./read-page.ts";
import { Rows, type FolderProps } from "./rows.tsx";
import { useListing } from "./use-listing.ts";
import "./browser.css";

interface BrowserProps {
  readonly bucket: Bucket;
  readonly place: KeysPlace;
}

export function Browser({ bucket, place }: BrowserProps) {
  const shown = useRef<ByteText>(undefined);
  const folder = folderFor(place, shown.current);
  const [wanted, setWanted] = useState("");
  useEffect(() => {
    shown.current = folder;
    setWanted("");
  }, [folder]);
  const isOpen = place.key !== undefined || place.pane !== "value";
  return (
    <div class={`keys ${isOpen ? "open" : ""}`}>
      <section class="card browser" aria-label="Folder">
        <h1 class="unseen">Keys in {bucket.name}</h1>
        <Crumbs bucket={bucket.name} folder={folder} />
        <SearchField
          label="Search keys in this folder and its subfolders"
          placeholder="Search keys"
          value={wanted}
          onValue={setWanted}
        />
        <div class="row actions">
          <ReadOnlyMark bucket={bucket.name} />
          {canWrite(bucket.name) && (
            <a class="button" href={linkToFolder(bucket.name, folder, "new")}>
              New key
            </a>
          )}
          <a class="button" href={linkToFolder(bucket.name, folder, "changes")}>
            Change feed
          </a>
          <button type="button" class="plain small end" onClick={listChanged}>
            Refresh
          </button>
        </div>
        <div class="list">
          {wanted === "" ? (
            <Folder
              key={`${folder} ${listChanges.value}`}
              bucket={bucket.name}
              folder={folder}
              open={place.key}
            />
          ) : (
            <Found bucket={bucket.name} folder={folder} wanted={wanted} open={place.key} />
          )}
        </div>
      </section>
      <div class="stack pane">
        <a class="back" href={linkToFolder(bucket.name, folder)}>
          ← All keys
        </a>
        <Pane bucket={bucket} place={place} folder={folder} />
      </div>
    </div>
  );
}

function Crumbs({ bucket, folder }: { bucket: string; folder: ByteText }) {
  const folders = foldersOf(folder, separatorOf(folder, []));
  const parts = folders.at(-1) === folder || folder === "" ? folders : [...folders, folder];
  return (
    <nav class="crumbs" aria-label="Breadcrumb">
      {(buckets.value?.length ?? 0) > 1 && <a href={linkTo("keys")}>Buckets</a>}
      <a href={linkToFolder(bucket, "")} aria-current={folder === "" ? "location" : undefined}>
        {bucket}
      </a>
      {parts.map((part, index) => (
        <a
          key={part}
          href={linkToFolder(bucket, part)}
          aria-current={part === folder ? "location" : undefined}
        >
          {labelOf(part.slice(parts[index - 1]?.length ?? 0))}
        </a>
      ))}
    </nav>
  );
}

interface PaneProps {
  readonly bucket: Bucket;
  readonly place: KeysPlace;
  readonly folder: ByteText;
}

function Pane({ bucket, place: { key, pane }, folder }: PaneProps) {
  if (pane === "changes") return <Changes key={folder} bucket={bucket} prefix={key ?? folder} />;
  // A draft stays open if the user loses the role while typing.
  if (pane === "new" && (canWrite(bucket.name) || hasUnsaved()))
    return <NewKey key={folder} bucket={bucket} folder={folder} />;
  if (key === undefined) return <AboutBucket bucket={bucket} />;
  return <KeyView key={key} bucket={bucket} keyName={key} pane={pane} />;
}

function Folder({ bucket, folder, open }: FolderProps) {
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
