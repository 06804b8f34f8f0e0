import { computed, signal } from "@preact/signals";
import { claimEntry, setEntryLink } from "./entry.ts";
import { confirmLeave } from "./unsaved.ts";

/** The position in the browser's history of the entry that is shown. */
let position = claimEntry(0);
/** The current route. It is kept in the URL fragment, so that every view can be linked to. */
const hash = signal(location.hash);

// Back and Forward cannot be cancelled. If the user wants to stay, the step is undone before any view sees it.
addEventListener("hashchange", () => {
  const next = claimEntry(position + 1);
  if (location.hash === hash.value || confirmLeave()) {
    position = next;
    hash.value = location.hash;
  } else if (next === position) setEntryLink(hash.value);
  else history.go(position - next);
});

/** The raw fragment, for views whose routes are more than path segments. */
export const address = computed<string>(() => hash.value);

/** The parts of the path, decoded: `#/keys/default/a%2Fb` is `["keys", "default", "a/b"]`. */
export const place = computed<readonly string[]>(() =>
  hash.value
    .replace(/^#?\/?/, "")
    .replace(/\?.*$/, "")
    .split("/")
    .map(decoded)
    .filter((part, index) => part !== "" || index > 0),
);

const query = computed(() => new URLSearchParams(/\?.*/s.exec(hash.value)?.[0]));

export function linkTo(...parts: readonly string[]): string {
  return `#/${parts.map(encodeURIComponent).join("/")}`;
}

/** Navigates within a view, and keeps its parameters. */
export function go(...parts: readonly string[]): void {
  location.hash = `${linkTo(...parts)}?${query.value.toString()}`.replace(/\?$/, "");
}

/** Navigates without asking, from a form whose input was saved or discarded on purpose. */
export function leaveFor(link: string): void {
  location.hash = link;
  claimEntry(position + 1);
  hash.value = location.hash;
}

/** Changes the URL without adding to the browser's history, for state that changes as the user types. */
export function replaceAddress(link: string): void {
  hash.value = link;
  setEntryLink(link);
}

/** A parameter in the fragment's query, as in `#/cluster?bucket=carts`; empty if it is absent. */
export function parameter(name: string): string {
  return query.value.get(name) ?? "";
}

export function setParameter(name: string, text: string): void {
  const next = new URLSearchParams(query.value);
  if (text === "") next.delete(name);
  else next.set(name, text);
  replaceAddress(`${linkTo(...place.value)}?${next.toString()}`.replace(/\?$/, ""));
}

/** Tolerates a truncated URL, whose last escape may be incomplete. */
function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
