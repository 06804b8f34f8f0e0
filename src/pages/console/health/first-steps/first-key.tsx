import { useState } from "preact/hooks";
import { ErrorNotice } from "../../../parts/notice.tsx";
import { store } from "./store.ts";
import type { Stored } from "./store.ts";

export function FirstKey({ onStored }: { onStored: (stored: Stored) => void }) {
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
