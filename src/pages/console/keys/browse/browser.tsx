import "./browser.css";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { Pane } from "../pane.tsx";
import type { ByteText } from "../names/byte-text.ts";
import { linkToFolder } from "../names/place.ts";
import type { KeysPlace } from "../names/place.ts";
import { Crumbs } from "./crumbs.tsx";
import { Folder } from "./folder.tsx";
import { Found } from "./found.tsx";
import { folderFor } from "./folder-for.ts";
import { listChanged, listChanges } from "./list-changed.ts";
import { SearchField } from "../../../parts/search-field.tsx";

interface BrowserProps {
  readonly bucket: Bucket;
  readonly place: KeysPlace;
}

/** The key browser: the key list of a bucket, and the detail pane beside it. */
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
          <a class="button" href={linkToFolder(bucket.name, folder, "new")}>
            New key
          </a>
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
