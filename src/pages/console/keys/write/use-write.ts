import { useState } from "preact/hooks";
import type { ReadResult } from "../../../../client/responses/reading.ts";
import { useChange, type Change } from "../../../parts/use-change.ts";
import type { FormPlan } from "./key-writer.ts";
import { newKeyWriter } from "./start-write.ts";
import { WriteConflict } from "./write.ts";

export interface Writing extends Change<FormPlan> {
  /** What the key held when a write last conflicted with another client; undefined: none did. */
  readonly conflicting: ReadResult | undefined;
}

/**
 * Tracks the state of a form's writes.
 *
 * @param onDone called when a write has succeeded, unless the user has left the form
 */
export function useWrite(onDone: () => void): Writing {
  const [writer] = useState(newKeyWriter);
  const [conflicting, setConflicting] = useState<ReadResult>();
  const write = (plan: FormPlan): Promise<void> =>
    writer.write(plan).catch((error: unknown) => {
      if (error instanceof WriteConflict) setConflicting(error.now);
      throw error;
    });
  const change = useChange(write, onDone);
  return {
    ...change,
    conflicting,
    reset: () => {
      change.reset();
      setConflicting(undefined);
    },
  };
}
