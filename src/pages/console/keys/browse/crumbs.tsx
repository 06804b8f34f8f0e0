import { linkTo } from "../../frame/place.ts";
import { buckets } from "../buckets/buckets.ts";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { linkToFolder } from "../names/place.ts";
import { foldersOf, separatorOf } from "./separator.ts";

/** The breadcrumb of the current folder. */
export function Crumbs({ bucket, folder }: { bucket: string; folder: ByteText }) {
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
