import { useLayoutEffect, useRef } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { SearchField } from "../../../parts/search-field.tsx";
import { linkTo, replaceAddress } from "../../navigation/place.ts";
import { hasUnsaved } from "../../navigation/unsaved.ts";
import { AboutBucket } from "../buckets/about-bucket.tsx";
import { Changes } from "../changes/changes.tsx";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { type KeysPlace, linkOf } from "../names/place.ts";
import { KeyView } from "../key/key-view.tsx";
import { NewKey } from "../write/new-key.tsx";
import { ReadOnlyMark } from "../../node/read-only-mark.tsx";
import { canWriteIn } from "../../node/user.ts";
import { Found } from "./found.tsx";
import { foldersOf, separatorOf, SEPARATORS, type Separator } from "./separator.ts";
import type { Page } from "./listing.ts";
import { Rows, type ListProps } from "./rows.tsx";
import { useListing } from "./use-listing.ts";
import "./browser.css";
import { linkToPane } from "../names/here.ts";
import { refresh } from "../../node/queries.ts";
import { useBuckets } from "../../node/use-buckets.ts";

interface BrowserProps {
  readonly bucket: Bucket;
  readonly place: KeysPlace;
}

export function Browser({ bucket, place }: BrowserProps) {
  const { folder, separator, search } = place;
  const { name } = bucket;
  const setSearch = (text: string): void =>
    replaceAddress(linkOf({ ...place, bucket: name, search: text, isSubstringSearch: false }));
  const isOpen = place.key !== undefined || place.pane !== "value";
  // On a phone, an open key hides the list. It returns to the row before that key, which a delete does not remove.
  const anchor = useRef<Element | null>(null);
  useLayoutEffect(() => {
    anchor.current =
      document.querySelector(".rows li:has(+ li > [aria-current])") ?? anchor.current;
    if (!isOpen) anchor.current?.scrollIntoView({ block: "center" });
  }, [isOpen, place.key]);
  return (
    <div class={`keys ${isOpen ? "open" : ""}`}>
      <section class="card browser" aria-label="Folder">
        <h1 class="unseen">Keys in {bucket.name}</h1>
        <Crumbs bucket={name} place={place} />
        <SearchField
          label="Search keys in this folder and its subfolders"
          placeholder="Search keys"
          value={search}
          onValue={setSearch}
        />
        <div class="row actions">
          <ReadOnlyMark bucket={bucket.name} />
          {canWriteIn(bucket.name, folder) && (
            <a class="button" href={linkToPane(name, undefined, "new")}>
              New key
            </a>
          )}
          <a class="button" href={linkToPane(name, undefined, "changes")}>
            Change feed
          </a>
          <button type="button" class="plain small end" onClick={() => void refresh()}>
            Refresh
          </button>
        </div>
        <div class="list" key={`${separator} ${folder}`}>
          {search === "" ? (
            <Folder bucket={name} place={place} />
          ) : (
            <Found bucket={name} place={place} />
          )}
        </div>
      </section>
      <div class="stack pane">
        <a class="back" href={linkToPane(name, undefined)}>
          ← All keys
        </a>
        <Pane bucket={bucket} place={place} />
      </div>
    </div>
  );
}

function Crumbs({ bucket, place: { folder, separator } }: ListProps) {
  const bucketCount = useBuckets().data?.buckets.length ?? 0;
  const folders = foldersOf(folder, separator ?? separatorOf(folder, []));
  const parts = folders.at(-1) === folder || folder === "" ? folders : [...folders, folder];
  return (
    <nav class="crumbs" aria-label="Breadcrumb">
      {bucketCount > 1 && <a href={linkTo("keys")}>Buckets</a>}
      <a href={linkOf({ bucket, separator })} aria-current={folder === "" ? "location" : undefined}>
        {bucket}
      </a>
      {parts.map((part, index) => (
        <a
          key={part}
          href={linkOf({ bucket, folder: part, separator })}
          aria-current={part === folder ? "location" : undefined}
        >
          {labelOf(part.slice(parts[index - 1]?.length ?? 0))}
        </a>
      ))}
    </nav>
  );
}

function Pane({ bucket, place: { key, pane, folder } }: BrowserProps) {
  if (pane === "changes") return <Changes key={folder} bucket={bucket} prefix={key ?? folder} />;
  // A draft stays open if the user loses the role while typing.
  if (pane === "new" && (canWriteIn(bucket.name, folder) || hasUnsaved()))
    return <NewKey key={folder} bucket={bucket} folder={folder} />;
  if (key === undefined) return <AboutBucket bucket={bucket} />;
  return <KeyView key={key} bucket={bucket} keyName={key} pane={pane} />;
}

function Folder({ bucket, place }: ListProps) {
  const { folder, separator } = place;
  const listed = useListing({ kind: "folder", bucket, prefix: folder, separator });
  const setSeparator = (chosen: Separator | undefined): void =>
    replaceAddress(linkOf({ ...place, bucket, separator: chosen }));
  return (
    <>
      <Rows
        bucket={bucket}
        place={place}
        listed={listed}
        nothing={folder === "" ? "This bucket has no keys yet." : "This folder is empty."}
        isEndless
      />
      {(separator !== undefined || hasBoth(listed.pages, folder)) && (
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
function hasBoth(pages: readonly Page[], folder: ByteText): boolean {
  const names = pages.flatMap(({ rows }) => rows.map(({ name }) => name));
  return SEPARATORS.every((sign) => names.some((name) => name.includes(sign, folder.length)));
}
