import { useCallback, useEffect, useState } from "preact/hooks";
import { scheduleRetry } from "./retry.ts";

export interface ResponseState<T> {
  /** The last response; undefined before the first one. */
  readonly value: T | undefined;
  /** The error of the last request, if it failed. */
  readonly error: unknown;
  readonly reload: () => void;
}

/** Sends a request on mount, when the inputs change, and when `reload` is called. Transient errors are retried. */
export function useResponse<T>(
  request: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
): ResponseState<T> {
  const [state, setState] = useState<Omit<ResponseState<T>, "reload">>({
    value: undefined,
    error: undefined,
  });
  const [round, setRound] = useState(0);
  useEffect(() => {
    const end = new AbortController();
    const { signal } = end;
    request(signal).then(
      (value) => signal.aborted || setState({ value, error: undefined }),
      (error: unknown) => signal.aborted || setState(({ value }) => ({ value, error })),
    );
    return () => end.abort();
  }, [...inputs, round]);
  const reload = useCallback(() => setRound((last) => last + 1), []);
  useEffect(() => scheduleRetry(state.error, reload), [state.error, reload]);
  return { ...state, reload };
}
