import { signal } from "@preact/signals";
import { previewed } from "./previewed.ts";
import type { Step } from "./steps.ts";

/** The steps of the draft plan; undefined if the editor is closed. The draft survives navigation to another view. */
export const drafted = signal<readonly Step[] | undefined>(undefined);

export function discard(): void {
  drafted.value = undefined;
  previewed.value = undefined;
}
