import "./changes.css";
import { useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { Badge } from "../../../parts/badge.tsx";
import { Card } from "../../../parts/card.tsx";
import { Empty, ErrorNotice, Notice } from "../../../parts/notice.tsx";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { useVisible } from "../use-visible.ts";
import { ChangeRow } from "./change-row.tsx";
import { CHANGES_MAX } from "./subscriber.ts";
import { EnableChangeFeed } from "./enable-change-feed.tsx";
import { useSubscriber } from "./use-subscriber.ts";

interface ChangesProps {
  readonly bucket: Bucket;
  /** Only keys with this prefix are shown. */
  readonly prefix: ByteText;
}

/** The live change feed of a bucket. */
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
  const where = prefix === "" ? name : `${name}, prefix ${labelOf(prefix)}`;
  return (
    <Card
      title={`Change feed: ${where}`}
      aside={
        <div class="row">
          <Badge tone={isPaused ? "quiet" : error === undefined ? "good" : "bad"}>
            {isPaused ? "Paused" : error === undefined ? "Live" : "Interrupted"}
          </Badge>
          <button type="button" onClick={() => setPaused(!isPaused)}>
            {isPaused ? "Resume" : "Pause"}
          </button>
        </div>
      }
    >
      <div class="stack">
        {error !== undefined && <ErrorNotice error={error} />}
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
