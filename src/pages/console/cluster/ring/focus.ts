import { computed, signal } from "@preact/signals";

/** The member or partition that is highlighted. */
export type Focus =
  | { readonly kind: "member"; readonly id: string }
  | {
      readonly kind: "partition";
      readonly partition: number;
      /** The key that the user searched for. */
      readonly key?: string | undefined;
    };

/** The item under the pointer. */
export const pointed = signal<Focus | undefined>(undefined);
/** The item selected by click or keyboard. It stays highlighted when the pointer leaves. */
export const pinned = signal<Focus | undefined>(undefined);

export const focus = computed(() => pointed.value ?? pinned.value);

/** Selects an item, or deselects it if it is already selected. */
export function pin(next: Focus | undefined): void {
  const isSame = next !== undefined && nameOf(next) === nameOf(pinned.value);
  pinned.value = isSame ? undefined : next;
}

export function isFocus(member: string): boolean {
  return focus.value?.kind === "member" && focus.value.id === member;
}

function nameOf(focused: Focus | undefined): string {
  if (focused === undefined) return "";
  return focused.kind === "member" ? focused.id : `${focused.partition}`;
}
