import { useMutation } from "@tanstack/preact-query";
import { useRef, useState } from "preact/hooks";
import { isOutcomeUnknown } from "./errors.ts";

export interface Change<Input> {
  readonly isPending: boolean;
  /** The error of the last attempt, if it failed. */
  readonly error: Error | null;
  /** The input of the last attempt. */
  readonly input: Input | undefined;
  /** Whether any failed attempt may have been applied, or may still be. */
  readonly mayBeApplied: boolean;
  /** Does nothing while an attempt is pending. */
  readonly send: (input: Input) => void;
  /** Clears the result of the last attempt. */
  readonly reset: () => void;
}

/**
 * Sends the change of a form, one attempt at a time.
 *
 * @param onDone called when an attempt has succeeded, unless the user has left the form
 */
export function useChange<Input = void>(
  attempt: (input: Input) => Promise<void>,
  onDone?: () => void,
): Change<Input> {
  // The second click of a double click can come before the render that disables the button.
  const isSending = useRef(false);
  const [mayBeApplied, setMayBeApplied] = useState(false);
  const { error, isPending, variables, mutate, reset } = useMutation({
    mutationFn: attempt,
    onError: (raised) => isOutcomeUnknown(raised) && setMayBeApplied(true),
    onSettled: () => void (isSending.current = false),
  });
  const send = (input: Input): void => {
    if (isSending.current) return;
    isSending.current = true;
    mutate(input, { onSuccess: () => onDone?.() });
  };
  return { isPending, error, input: variables, mayBeApplied, send, reset };
}
