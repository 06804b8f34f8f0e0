import { useMutation, useQuery } from "@tanstack/preact-query";
import { useState } from "preact/hooks";
import { Card } from "../../../parts/card.tsx";
import { linkTo } from "../../navigation/place.ts";
import { nodes } from "../../node/nodes.ts";
import { canWrite } from "../../node/user.ts";
import { BUCKET, hasNoKeys, pathOf, read, store, type Stored } from "./store.ts";
import { newKeyWriter } from "../../keys/write/start-write.ts";
import { useChange } from "../../../parts/use-change.ts";
import { ErrorNotice } from "../../../parts/error-notice.tsx";

/** Invites the user of a new, empty cluster to store a first key. Other clusters never show it. */
export function FirstSteps() {
  const [stored, setStored] = useState<Stored>();
  const isNew =
    nodes.value?.nodes.some(
      ({ status }) => status?.buckets.length === 1 && status.buckets[0]?.name === BUCKET,
    ) === true;
  // Checked once, so that the form does not vanish while the user types in it.
  const { data: isEmpty = false } = useQuery({
    queryKey: ["has-no-keys"],
    queryFn: hasNoKeys,
    enabled: isNew,
    staleTime: "static",
  });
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

/** Reads the first key again, so that a user who has killed a node sees that no data is lost. */
function ReadAgain({ bucketKey }: { bucketKey: string }) {
  const { data, error, mutate } = useMutation({
    mutationFn: async () => {
      const begun = performance.now();
      const value = await read(bucketKey);
      return `“${value}” in ${Math.round(performance.now() - begun)} ms`;
    },
  });
  return (
    <>
      <div class="row">
        <button type="button" class="primary" onClick={() => mutate()}>
          Read key
        </button>
        <output>{data}</output>
      </div>
      {error !== null && <ErrorNotice error={error} />}
    </>
  );
}

function FirstKey({ onStored }: { onStored: (stored: Stored) => void }) {
  const [key, setKey] = useState("greeting");
  const [value, setValue] = useState("Hello, world");
  const [writer] = useState(newKeyWriter);
  const change = useChange(() => store(writer, { key, value }).then(onStored));
  const { error, isPending } = change;
  const send = (event: Event): void => {
    event.preventDefault();
    change.send();
  };
  return (
    <form class="stack" onSubmit={send}>
      <p class="soft">
        Quorate replicates each key to several nodes. If one node fails, the others keep serving it.
      </p>
      <label>
        <span>Key</span>
        <input
          required
          autocomplete="off"
          readOnly={isPending}
          value={key}
          onInput={({ currentTarget }) => setKey(currentTarget.value)}
        />
      </label>
      <label>
        <span>Value</span>
        <input
          autocomplete="off"
          readOnly={isPending}
          value={value}
          onInput={({ currentTarget }) => setValue(currentTarget.value)}
        />
      </label>
      {error !== null && <ErrorNotice error={error} />}
      <button class="primary" type="submit" disabled={isPending}>
        Save
      </button>
    </form>
  );
}
