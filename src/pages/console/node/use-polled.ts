import { useEffect, useState } from "preact/hooks";
import { requestJson, token } from "../../parts/request.ts";

const POLL_MS = 5_000;

/** Polls a route while the component is mounted and the tab is visible. undefined: it is unavailable. */
export function usePolled<T>(path: string): T | undefined {
  const [body, setBody] = useState<T>();
  useEffect(() => {
    const end = new AbortController();
    const { signal } = end;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async (): Promise<void> => {
      if (document.visibilityState === "visible") {
        // The frame reports a node that does not respond.
        const next = await requestJson<T>(path, { signal }).catch(() => undefined);
        if (!signal.aborted) setBody(next);
      }
      if (!signal.aborted) timer = setTimeout(() => void poll(), POLL_MS);
    };
    void poll();
    return () => {
      end.abort();
      clearTimeout(timer);
    };
  }, [path, token.value]);
  return body;
}
