import { useEffect } from "preact/hooks";
import type { ReadResult } from "../../../../client/responses/reading.ts";
import { useResponse, type ResponseState } from "../use-response.ts";
import { useVisible } from "../use-visible.ts";
import { readKey, type KeyAddress } from "./read-key.ts";
import { sendRequest } from "../../../parts/request.ts";
import { base64urlOf } from "../names/byte-text.ts";
import { pause } from "../pause.ts";

/** The timeout of each long poll. */
const WAIT_MS = 25_000;
/** The minimum time between updates, because a key can change a thousand times per second. */
const THROTTLE_MS = 1_000;
/** The delay after an error. The error is not shown here; the user's next action reports it. */
const RETRY_DELAY_MS = 10_000;

/** Reads a key, and again whenever it changes while the page is visible. */
export function useReading({ bucket, key }: KeyAddress): ResponseState<ReadResult> {
  const isVisible = useVisible();
  const state = useResponse((signal) => readKey({ bucket, key }, signal), [bucket, key]);
  const { value, reload } = state;
  useEffect(() => {
    if (value === undefined || !isVisible) return undefined;
    const end = new AbortController();
    void watchKey({ bucket, key }, value, end.signal).then((hasChanged) => hasChanged && reload());
    return () => end.abort();
  }, [bucket, key, value, isVisible]);
  return state;
}

/**
 * Waits until the key changes.
 *
 * @returns true if it changed, false if the signal aborted
 */
async function watchKey(
  { bucket, key }: KeyAddress,
  known: ReadResult,
  signal: AbortSignal,
): Promise<boolean> {
  const headers = known.kind === "absent" ? {} : { "If-None-Match": known.etag ?? "" };
  const path = `v1/kv64/${bucket}/${base64urlOf(key)}?wait&timeout=${WAIT_MS}`;
  // The status that means "unchanged": 404 for a key without a value.
  const quiet = known.kind === "absent" ? 404 : 304;
  await pause(THROTTLE_MS, signal);
  while (!signal.aborted) {
    try {
      const { status } = await sendRequest(path, { method: "HEAD", headers, signal, fine: [404] });
      if (status !== quiet) return true;
    } catch {
      await pause(RETRY_DELAY_MS, signal);
    }
  }
  return false;
}
