import { useEffect } from "preact/hooks";
import type { ReadResult } from "../../../../client/responses/reading.ts";
import { useResponse } from "../use-response.ts";
import type { ResponseState } from "../use-response.ts";
import { useVisible } from "../use-visible.ts";
import { readKey } from "./read-key.ts";
import type { KeyAddress } from "./read-key.ts";
import { watchKey } from "./watch-key.ts";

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
