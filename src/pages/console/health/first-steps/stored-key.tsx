import { linkTo } from "../../frame/place.ts";
import { nodes } from "../../node/nodes.ts";
import { ReadAgain } from "./read-again.tsx";
import { BUCKET, pathOf } from "./store.ts";
import type { Stored } from "./store.ts";

/** Shows which replicas store the first key, and what to try next. */
export function StoredKey({ stored: { key, n, replicas } }: { stored: Stored }) {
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
