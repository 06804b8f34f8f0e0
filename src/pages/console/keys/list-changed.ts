import { signal } from "@preact/signals";

/** Incremented when the user creates or deletes a key or clicks Refresh, which reloads the list. */
export const listChanges = signal(0);

export function listChanged(): void {
  listChanges.value += 1;
}
