import { computed } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import type { Bucket } from "../../../client/calls/bucket-calls.ts";
import { Notice } from "../../parts/notice.tsx";
import { address, linkTo } from "../navigation/place.ts";
import { hasUnsaved } from "../navigation/unsaved.ts";
import { nodes } from "../node/nodes.ts";
import { Browser } from "./browse/browser.tsx";
import { BucketList } from "./buckets/bucket-list.tsx";
import { buckets, bucketsError, refreshBuckets } from "./buckets/buckets.ts";
import { Failed } from "./failed.tsx";
import { placeOf } from "./names/place.ts";

const configVersion = computed(() =>
  Math.max(0, ...(nodes.value?.nodes ?? []).map(({ status }) => status?.documentVersion ?? 0)),
);

export function Keys() {
  const place = placeOf(address.value.replace(/^#?\/?keys/, ""));
  // Forms show the bucket's TTL, so the list follows every change of the cluster configuration.
  const version = configVersion.value;
  useEffect(() => void refreshBuckets(), [place.bucket, version]);
  const shown = useRef<Bucket>(undefined);
  const known = buckets.value;
  const error = bucketsError.value;
  if (known === undefined) {
    return error === undefined ? (
      <p class="soft">Loading…</p>
    ) : (
      <Failed error={error} onRetry={() => void refreshBuckets()} />
    );
  }
  const [only, ...others] = known;
  const name = place.bucket ?? (others.length === 0 ? only?.name : undefined);
  if (name === undefined) return <BucketList buckets={known} />;
  // If the bucket is removed during an edit, the form stays so that its text can be copied.
  const edited = hasUnsaved() && shown.current?.name === name ? shown.current : undefined;
  const bucket = known.find((one) => one.name === name) ?? edited;
  shown.current = bucket;
  if (bucket !== undefined) return <Browser key={name} bucket={bucket} place={place} />;
  return (
    <Notice tone="warn">
      <p>
        <strong>Bucket {name} does not exist</strong>, or you have no access to it.
      </p>
      <p>
        <a href={linkTo("keys")}>All buckets</a>
      </p>
    </Notice>
  );
}
