import type { Bucket } from "../../../client/calls/bucket-calls.ts";
import { AboutBucket } from "./buckets/about-bucket.tsx";
import { Changes } from "./changes/changes.tsx";
import type { ByteText } from "./names/byte-text.ts";
import type { KeysPlace } from "./names/place.ts";
import { KeyView } from "./value/key-view.tsx";
import { NewKey } from "./write/new-key.tsx";

interface PaneProps {
  readonly bucket: Bucket;
  readonly place: KeysPlace;
  readonly folder: ByteText;
}

/** The detail pane beside the key list. */
export function Pane({ bucket, place: { key, pane }, folder }: PaneProps) {
  if (pane === "changes") return <Changes key={folder} bucket={bucket} prefix={key ?? folder} />;
  if (pane === "new") return <NewKey key={folder} bucket={bucket} folder={folder} />;
  if (key === undefined) return <AboutBucket bucket={bucket} />;
  return <KeyView key={key} bucket={bucket} keyName={key} pane={pane} />;
}
