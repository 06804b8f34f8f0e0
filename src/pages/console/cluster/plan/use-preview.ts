import { useEffect, useState } from "preact/hooks";
import type { PlanRequest } from "../../../../client/calls/plan-calls.ts";
import { newest } from "../known.ts";
import { previewOf } from "./plan-requests.ts";
import type { Preview } from "./plan-requests.ts";
import { previewed } from "./previewed.ts";

/** The debounce delay while the user types. */
const DEBOUNCE_MS = 250;

interface Found {
  readonly preview?: Preview;
  readonly error?: unknown;
  /** The request that this result belongs to. Only a plan that was previewed can be confirmed. */
  readonly request?: string;
}

/**
 * Requests a new preview after each edit, and shows it in the partition map.
 *
 * @returns an empty object while the latest request is in flight
 */
export function usePreview(spec: PlanRequest | undefined): Pick<Found, "error" | "preview"> {
  const [found, setFound] = useState<Found>({});
  const request = JSON.stringify(spec);
  useEffect(() => {
    const abort = new AbortController();
    const show = (next: Found): void => {
      if (abort.signal.aborted) return;
      setFound({ ...next, request });
      previewed.value = next.preview?.plan ?? undefined;
    };
    const timer = setTimeout(() => {
      if (spec === undefined) return show({});
      previewOf(spec, abort.signal).then(
        (preview) => show({ preview }),
        (error: unknown) => show({ error }),
      );
    }, DEBOUNCE_MS);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [request, newest.value?.documentVersion]);
  useEffect(() => () => (previewed.value = undefined), []);
  return found.request === request ? found : {};
}
