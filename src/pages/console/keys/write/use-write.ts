import { useRef, useState } from "preact/hooks";
import type { ReadResult } from "../../../../client/responses/reading.ts";
import { startWrite } from "./start-write.ts";
import { WriteConflict, type Write, type WritePlan } from "./write.ts";

export interface Writing {
  readonly isBusy: boolean;
  /** The error of the last attempt, if it failed. */
  readonly error: unknown;
  /** What the key held when a write last conflicted with another client; undefined: none did. */
  readonly conflicting: ReadResult | undefined;
  readonly write: (plan: WritePlan) => Promise<void>;
  /** Clears the result of the last attempt. */
  readonly reset: () => void;
  /** Retries the last write idempotently; undefined unless its outcome is unknown. */
  readonly retry: (() => Promise<void>) | undefined;
}

/**
 * Tracks the state of a form's writes.
 *
 * @param onDone called when a write has succeeded
 */
export function useWrite(onDone: () => void): Writing {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();
  const [conflicting, setConflicting] = useState<ReadResult>();
  const last = useRef<Write>(undefined);
  const send = async (write: Write): Promise<void> => {
    last.current = write;
    setBusy(true);
    setError(undefined);
    try {
      await write.send();
      onDone();
    } catch (raised) {
      setError(raised);
      if (raised instanceof WriteConflict) setConflicting(raised.now);
    }
    setBusy(false);
  };
  const unconfirmed =
    error !== undefined && last.current?.isOutcomeUnknown ? last.current : undefined;
  return {
    isBusy,
    error,
    conflicting,
    write: (plan) => send(startWrite(plan)),
    reset: () => {
      setError(undefined);
      setConflicting(undefined);
    },
    retry: unconfirmed && (() => send(unconfirmed)),
  };
}
