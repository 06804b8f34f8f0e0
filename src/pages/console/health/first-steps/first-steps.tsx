import { useEffect, useState } from "preact/hooks";
import { Card } from "../../../parts/card.tsx";
import { linkTo } from "../../frame/place.ts";
import { nodes } from "../../node/nodes.ts";
import { canWrite } from "../../node/user.ts";
import { FirstKey } from "./first-key.tsx";
import { ReadAgain } from "./read-again.tsx";
import { BUCKET, hasNoKeys, pathOf } from "./store.ts";
import type { Stored } from "./store.ts";

/** Invites the user of a new, empty cluster to store a first key. Other clusters never show it. */
export function FirstSteps() {
  const [isEmpty, setEmpty] = useState(false);
  const [stored, setStored] = useState<Stored>();
  const isNew =
    nodes.value?.nodes.some(
      ({ status }) => status?.buckets.length === 1 && status.buckets[0]?.name === BUCKET,
    ) === true;
  useEffect(() => {
    // If the listing fails, do not show the invitation.
    if (isNew) void hasNoKeys().then(setEmpty, () => undefined);
  }, [isNew]);
  if (stored !== undefined) {
    return (
      <Card title="Your first key">
        <StoredKey stored={stored} />
      </Card>
    );
  }
  if (!isEmpty || !canWrite(BUCKET)) return null;
  return (
    <Card title="Store your first key">
      <FirstKey onStored={setStored} />
    </Card>
  );
}

/** Shows which replicas store the first key, and what to try next. */
function StoredKey({ stored: { key, n, replicas } }: { stored: Stored }) {
  const isDev = (nodes.value?.dev ?? null) !== null;
  return (
    <div class="stack">
      <p role="status">
        <strong>{key}</strong> is stored
        {replicas === undefined
          ? "."
          : ` on ${replicas.length} of ${n} replicas: ${new Intl.ListFormat("en").format(replicas)}.`}
        {isDev && " Kill one of them, then read the key again: it stays available."}
      </p>
      <ReadAgain bucketKey={key} />
      <p>
        <a href={linkTo("keys", BUCKET, key)}>Open in Keys</a>
      </p>
      <div class="small soft">
        <p>Read it over HTTP:</p>
        <pre>curl {new URL(pathOf(key), document.baseURI).href}</pre>
      </div>
    </div>
  );
}
