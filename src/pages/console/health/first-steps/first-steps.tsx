import { useEffect, useState } from "preact/hooks";
import { Card } from "../../../parts/card.tsx";
import { linkTo } from "../../navigation/place.ts";
import { nodes } from "../../node/nodes.ts";
import { canWrite } from "../../node/user.ts";
import { BUCKET, hasNoKeys, pathOf, read, store, type Stored } from "./store.ts";
import { ErrorNotice } from "../../../parts/notice.tsx";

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
  const [response, setResponse] = useState<string>();
  const [error, setError] = useState<unknown>();
  const again = async (): Promise<void> => {
    const begun = performance.now();
    setError(undefined);
    try {
      const value = await read(bucketKey);
      setResponse(`“${value}” in ${Math.round(performance.now() - begun)} ms`);
    } catch (raised) {
      setResponse(undefined);
      setError(raised);
    }
  };
  return (
    <>
      <div class="row">
        <button type="button" class="primary" onClick={() => void again()}>
          Read key
        </button>
        <output>{response}</output>
      </div>
      {error !== undefined && <ErrorNotice error={error} />}
    </>
  );
}

function FirstKey({ onStored }: { onStored: (stored: Stored) => void }) {
  const [key, setKey] = useState("greeting");
  const [value, setValue] = useState("Hello, world");
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();
  const send = async (event: Event): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    setError(undefined);
    try {
      onStored(await store(key, value));
    } catch (raised) {
      setError(raised);
      setBusy(false);
    }
  };
  return (
    <form class="stack" onSubmit={(event) => void send(event)}>
      <p class="soft">
        Quorate replicates each key to several nodes. If one node fails, the others keep serving it.
      </p>
      <label>
        <span>Key</span>
        <input
          required
          autocomplete="off"
          value={key}
          onInput={({ currentTarget }) => setKey(currentTarget.value)}
        />
      </label>
      <label>
        <span>Value</span>
        <input
          autocomplete="off"
          value={value}
          onInput={({ currentTarget }) => setValue(currentTarget.value)}
        />
      </label>
      {error !== undefined && <ErrorNotice error={error} />}
      <button class="primary" type="submit" disabled={isBusy}>
        Save
      </button>
    </form>
  );
}
