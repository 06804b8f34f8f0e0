import { useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { requestJson, Refusal } from "../../../parts/request.ts";
import { Card } from "../../../parts/card.tsx";
import { ErrorNotice, Notice } from "../../../parts/notice.tsx";
import { refreshBuckets } from "../buckets/buckets.ts";
import { spanText } from "../value/words.ts";

/** Nodes remember what changes only where somebody wants it, because it has its price. */
export function TurnOn({ bucket: { name, deletesKeptSeconds } }: { bucket: Bucket }) {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();
  const turnOn = async (): Promise<void> => {
    setBusy(true);
    setError(undefined);
    try {
      await requestJson(`v1/buckets/${name}`, {
        method: "PUT",
        body: JSON.stringify({ changes: "on" }),
        headers: { "If-Match": "*" },
      });
      await refreshBuckets();
    } catch (raised) {
      setError(raised);
    }
    setBusy(false);
  };
  const isForbidden = error instanceof Refusal && error.status === 403;
  return (
    <Card title={`Changes in ${name}`}>
      <div class="stack">
        <p>
          <strong>The nodes do not remember what changes in this bucket.</strong> Once they do, you
          can watch it here, and programs can follow it.
        </p>
        <p class="soft">
          It makes writes dearer: with each, a node also stores the name of the key. Deletes are
          kept for {spanText(deletesKeptSeconds * 1_000)}. You can turn it off again.
        </p>
        {isForbidden && <Notice tone="bad">Only operators change buckets.</Notice>}
        {error !== undefined && !isForbidden && <ErrorNotice error={error} />}
        <div>
          <button
            type="button"
            class="primary"
            disabled={isBusy || isForbidden}
            onClick={() => void turnOn()}
          >
            Turn on changes
          </button>
        </div>
      </div>
    </Card>
  );
}
