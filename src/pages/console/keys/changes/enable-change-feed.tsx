import { useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { requestJson } from "../../../parts/request.ts";
import { Card } from "../../../parts/card.tsx";
import { ErrorNotice, Notice } from "../../../parts/notice.tsx";
import { refreshBuckets } from "../buckets/buckets.ts";
import { spanText } from "../value/format.ts";
import { isOperator } from "../../node/user.ts";

/** Offers to enable the change feed, which is optional because it makes writes more expensive. */
export function EnableChangeFeed({ bucket: { name, deletesKeptSeconds } }: { bucket: Bucket }) {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();
  const enable = async (): Promise<void> => {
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
        {error !== undefined && <ErrorNotice error={error} />}
        {isOperator.value ? (
          <div>
            <button type="button" class="primary" disabled={isBusy} onClick={() => void enable()}>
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
