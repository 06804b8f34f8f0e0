// Expiries and timestamps are on the nodes' clock, which the browser's can miss by minutes or hours.
import { signal } from "@preact/signals";

/** The `Date` header has whole seconds and takes time to arrive, so a smaller change proves nothing. */
const CHANGE_MS_MIN = 2_000;

const offsetMs = signal(0);

/** The time on the serving node. A component that reads it renders again when the estimate changes. */
export function nodeNowMs(): number {
  return Date.now() + offsetMs.value;
}

export function noteNodeClock({ headers }: Response): void {
  const measuredMs = Date.parse(headers.get("Date") ?? "") + 500 - Date.now();
  if (Math.abs(measuredMs - offsetMs.value) >= CHANGE_MS_MIN) offsetMs.value = measuredMs;
}
