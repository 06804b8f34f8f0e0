import { useEffect, useState } from "preact/hooks";
import type { PlanGiven } from "../../../../client/calls/plan-calls.ts";
import { newest } from "../known.ts";
import { previewOf } from "./plan-requests.ts";
import type { Preview } from "./plan-requests.ts";
import { previewed } from "./previewed.ts";

/** Long enough for the next letter. */
const PAUSE_MS = 250;

interface Found {
  readonly preview?: Preview;
  readonly error?: unknown;
  /** What the answer is about: only that is confirmed. */
  readonly asked?: string;
}

/**
 * Asks again after each change, and shows the answer in the ring.
 *
 * @returns nothing while the answer to the newest question is on its way
 */
export function usePreview(given: PlanGiven | undefined): Pick<Found, "error" | "preview"> {
  const [found, setFound] = useState<Found>({});
  const asked = JSON.stringify(given);
  useEffect(() => {
    const abort = new AbortController();
    const show = (next: Found): void => {
      if (abort.signal.aborted) return;
      setFound({ ...next, asked });
      previewed.value = next.preview?.plan ?? undefined;
    };
    const timer = setTimeout(() => {
      if (given === undefined) return show({});
      previewOf(given, abort.signal).then(
        (preview) => show({ preview }),
        (error: unknown) => show({ error }),
      );
    }, PAUSE_MS);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [asked, newest.value?.documentVersion]);
  useEffect(() => () => (previewed.value = undefined), []);
  return found.asked === asked ? found : {};
}
