import { useEffect, useRef } from "preact/hooks";
import type { RefObject } from "preact";

/**
 * Focuses a field when its form opens.
 *
 * @returns the ref to attach to the field
 */
export function useFocus<Field extends HTMLElement>(isWanted = true): RefObject<Field | null> {
  const field = useRef<Field>(null);
  useEffect(() => {
    if (isWanted) field.current?.focus({ preventScroll: true });
  }, []);
  return field;
}
