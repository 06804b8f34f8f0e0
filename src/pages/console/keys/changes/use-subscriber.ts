import { useEffect, useMemo, useState } from "preact/hooks";
import { requestJson, Refusal } from "../../../parts/request.ts";
import { percentOf } from "../names/byte-text.ts";
import type { ByteText } from "../names/byte-text.ts";
import { pause } from "../pause.ts";
import { Subscriber } from "./subscriber.ts";
import type { ChangesResponse, ReadChanges } from "./subscriber.ts";

const WAIT_MS = 25_000;
/** The maximum number of changes per request. They include their values. */
const LIMIT = 100;
/** The pause between requests. It batches changes, and users cannot read faster anyway. */
const REST_MS = 500;
const PATIENCE_MS = 3_000;

/**
 * Subscribes to the changes under a prefix.
 *
 * @returns the subscriber, and the error that currently interrupts it
 */
export function useSubscriber(
  bucket: string,
  prefix: ByteText,
  isOn: boolean,
): { readonly follower: Subscriber; readonly error: unknown } {
  const follower = useMemo(() => new Subscriber(changesOf(bucket, prefix)), [bucket, prefix]);
  const [error, setError] = useState<unknown>();
  useEffect(() => {
    const end = new AbortController();
    if (isOn) void keepFollowing(follower, end.signal, setError);
    return () => end.abort();
  }, [follower, isOn]);
  return { follower, error };
}

async function keepFollowing(
  follower: Subscriber,
  end: AbortSignal,
  onError: (error: unknown) => void,
): Promise<void> {
  while (!end.aborted) {
    try {
      await follower.follow(end);
      onError(undefined);
      await pause(REST_MS, end);
    } catch (error) {
      if (end.aborted) return;
      onError(error);
      if (error instanceof Refusal && error.code === "cursor-too-old") follower.skip();
      await pause(PATIENCE_MS, end);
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
