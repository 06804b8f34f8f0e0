import "./changes.css";
import { useMutation } from "@tanstack/preact-query";
import { useState, useEffect } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { Badge, type Tone } from "../../../parts/badge.tsx";
import { Card } from "../../../parts/card.tsx";
import { Empty, Notice } from "../../../parts/notice.tsx";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { useVisible } from "../use-visible.ts";
import { CHANGES_MAX } from "./subscriber.ts";
import type { Change } from "./change.ts";
import { spanText } from "../value/format.ts";
import { isOperator } from "../../node/user.ts";
import { useSubscriber } from "./use-subscriber.ts";
import { changeBucket } from "../../cluster/buckets/bucket-requests.ts";
import { linkToPane } from "../names/here.ts";
import { ErrorNotice } from "../../../parts/error-notice.tsx";
import { outdateListings } from "../browse/use-listing.ts";

const TONES: Readonly<Record<Change["what"], Tone>> = {
  written: "good",
  siblings: "warn",
  deleted: "bad",
  expired: "quiet",
};

interface ChangesProps {
  readonly bucket: Bucket;
  readonly prefix: ByteText;
}

export function Changes({ bucket, prefix }: ChangesProps) {
  return bucket.changes === "on" ? (
    <LiveChanges bucket={bucket} prefix={prefix} />
  ) : (
    <EnableChangeFeed bucket={bucket} />
  );
}

function LiveChanges({ bucket: { name }, prefix }: ChangesProps) {
  const [isPaused, setPaused] = useState(false);
  const isVisible = useVisible();
  const { subscriber, error } = useSubscriber(name, prefix, isVisible && !isPaused);
  const changes = subscriber.changes.value;
  useEffect(() => {
    if (changes.length > 0) outdateListings();
  }, [changes]);
  const isPartial = subscriber.isPartial.value && !isPaused && error === null;
  const where = prefix === "" ? name : `${name}, prefix ${labelOf(prefix)}`;
  return (
    <Card
      title={`Change feed: ${where}`}
      aside={
        <div class="row">
          <Badge tone={isPaused ? "quiet" : error !== null ? "bad" : isPartial ? "warn" : "good"}>
            {isPaused ? "Paused" : error !== null ? "Interrupted" : isPartial ? "Partial" : "Live"}
          </Badge>
          <button type="button" onClick={() => setPaused(!isPaused)}>
            {isPaused ? "Resume" : "Pause"}
          </button>
        </div>
      }
    >
      <div class="stack">
        {error !== null && <ErrorNotice error={error} />}
        {isPartial && (
          <Notice tone="warn">
            Some partitions have no quorum. Their changes will appear when their replicas are back.
          </Notice>
        )}
        {subscriber.hasGap.value && (
          <Notice tone="quiet">
            Some changes are missing from this list: the cluster could not resume the change feed,
            so it restarted with new changes only.
          </Notice>
        )}
        {changes.length === 0 ? (
          <Empty>No changes yet. New changes appear here as they happen.</Empty>
        ) : (
          <div role="log" aria-label="Changes, newest first">
            <ol class="changes">
              {changes.map((change) => (
                <ChangeRow key={change.number} bucket={name} folder={prefix} change={change} />
              ))}
            </ol>
          </div>
        )}
        {changes.length === CHANGES_MAX && (
          <p class="soft small">Showing the latest {CHANGES_MAX} changes.</p>
        )}
      </div>
    </Card>
  );
}

interface ChangeRowProps {
  readonly bucket: string;
  readonly folder: ByteText;
  readonly change: Change;
}

function ChangeRow({ bucket, folder, change }: ChangeRowProps) {
  const { key, what, preview, at } = change;
  return (
    <li>
      <time class="soft small" dateTime={at}>
        {at === undefined ? "" : new Date(at).toLocaleTimeString()}
      </time>
      <Badge tone={TONES[what]}>{what}</Badge>
      <a class="mono" href={linkToPane(bucket, key)}>
        {labelOf(key.slice(folder.length)) || labelOf(key)}
      </a>
      <span class="preview mono soft">{preview}</span>
    </li>
  );
}

/** Offers to enable the change feed, which is optional because it makes writes more expensive. */
function EnableChangeFeed({ bucket: { name, deletesKeptSeconds } }: { bucket: Bucket }) {
  const { error, isPending, mutate } = useMutation({
    mutationFn: () => changeBucket(name, { changes: "on" }),
  });
  return (
    <Card title={`Change feed: ${name}`}>
      <div class="stack">
        <p>
          <strong>The change feed is off for this bucket.</strong> Enable it to watch changes here
          and to let clients subscribe.
        </p>
        <p class="soft">
          It makes writes more expensive, because each write also logs its key. Tombstones are kept
          for {spanText(deletesKeptSeconds * 1_000)}. You can disable it again.
        </p>
        {error !== null && <ErrorNotice error={error} />}
        {isOperator.value ? (
          <div>
            <button type="button" class="primary" disabled={isPending} onClick={() => mutate()}>
              Enable change feed
            </button>
          </div>
        ) : (
          <Notice tone="quiet">Only operators can edit buckets.</Notice>
        )}
      </div>
    </Card>
  );
}
