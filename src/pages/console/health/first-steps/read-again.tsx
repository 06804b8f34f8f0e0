import { useState } from "preact/hooks";
import { ErrorNotice } from "../../../parts/notice.tsx";
import { read } from "./store.ts";

/** Reads the first key again, so that a user who has killed a node sees that no data is lost. */
export function ReadAgain({ bucketKey }: { bucketKey: string }) {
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
