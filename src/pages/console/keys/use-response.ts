import { useCallback, useEffect, useState } from "preact/hooks";
import { againLater } from "./again.ts";

export interface ResponseState<T> {
  /** The last response; undefined before the first one. */
  readonly value: T | undefined;
  /** The error of the last request, if it failed. */
  readonly error: unknown;
  readonly again: () => void;
}

/** Sends a request on mount, when the inputs change, and when `again` is called. Transient errors are retried. */
export function useResponse<T>(
  ask: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
): ResponseState<T> {
  const [answered, setAnswered] = useState<Omit<ResponseState<T>, "again">>({
    value: undefined,
    error: undefined,
  });
  const [round, setRound] = useState(0);
  useEffect(() => {
    const end = new AbortController();
    const { signal } = end;
    ask(signal).then(
      (value) => signal.aborted || setAnswered({ value, error: undefined }),
      (error: unknown) => signal.aborted || setAnswered(({ value }) => ({ value, error })),
    );
    return () => end.abort();
  }, [...inputs, round]);
  const again = useCallback(() => setRound((last) => last + 1), []);
  useEffect(() => againLater(answered.error, again), [answered.error, again]);
  return { ...answered, again };
}
