import { useEffect, useMemo, useState } from "preact/hooks";
import { requestJson, Refusal } from "../../../parts/request.ts";
import { percentOf, type ByteText } from "../names/byte-text.ts";
import { pause } from "../pause.ts";
import { Subscriber, type ChangesResponse, type ReadChanges } from "./subscriber.ts";

const WAIT_MS = 25_000;
/** The maximum number of changes per request. They include their values. */
const LIMIT = 100;
/** The pause between requests. It batches changes, and users cannot read faster anyway. */
const THROTTLE_MS = 500;
const RETRY_DELAY_MS = 3_000;

/**
 * Subscribes to the changes under a prefix.
 *
 * @returns the subscriber, and the error that currently interrupts it
 */
export function useSubscriber(
  bucket: string,
  prefix: ByteText,
  isOn: boolean,
): { readonly subscriber: Subscriber; readonly error: unknown } {
  const subscriber = useMemo(() => new Subscriber(changesOf(bucket, prefix)), [bucket, prefix]);
  const [error, setError] = useState<unknown>();
  useEffect(() => {
    const end = new AbortController();
    if (isOn) void keepPolling(subscriber, end.signal, setError);
    return () => end.abort();
  }, [subscriber, isOn]);
  return { subscriber, error };
}

async function keepPolling(
  subscriber: Subscriber,
  end: AbortSignal,
  onError: (error: unknown) => void,
): Promise<void> {
  while (!end.aborted) {
    try {
      await subscriber.poll(end);
      onError(undefined);
      await pause(THROTTLE_MS, end);
    } catch (error) {
      if (end.aborted) return;
      onError(error);
      if (error instanceof Refusal && error.code === "cursor-too-old") subscriber.skip();
      await pause(RETRY_DELAY_MS, end);
    }
  }
}

function changesOf(bucket: string, prefix: ByteText): ReadChanges {
  return (since, values, signal) => {
    const query = [`prefix=${percentOf(prefix)}`, `since=${since}`, `limit=${LIMIT}`];
    if (values) query.push("values");
    // The first request only fetches a cursor, so it must not wait.
    if (since !== "now") query.push("wait", `timeout=${WAIT_MS}`);
    return requestJson<ChangesResponse>(`v1/changes/${bucket}?${query.join("&")}`, { signal });
  };
}
