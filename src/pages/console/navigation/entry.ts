// What the console stores with each entry of the browser's history. It survives a reload, Back and Forward.
import { login } from "../../parts/login.ts";

export const HOME = "#/";

interface Entry {
  /** Its position in the history. */
  readonly position: number;
  /** Who has seen it; undefined for a link that was opened while nobody was logged in. */
  readonly user?: string | undefined;
  /** The state of views that does not belong in a link, such as a scroll position. */
  readonly views?: Readonly<Record<string, unknown>>;
}

/**
 * Claims the current entry for the user. Its URL can name buckets, keys and searches, and a page cannot delete entries,
 * so another user's is blanked here, before any view reads it.
 *
 * @returns its position
 */
export function claimEntry(positionIfNew: number): number {
  const entry = currentEntry() ?? { position: positionIfNew };
  const user = login.peek()?.user;
  if (entry.user === undefined || entry.user === user) history.replaceState({ ...entry, user }, "");
  else blankEntry();
  return entry.position;
}

/** The entry stays its user's, because a reload that has already begun brings the old URL back. */
export function blankEntry(): void {
  const { position = 0, user } = currentEntry() ?? {};
  history.replaceState({ position, user: login.peek()?.user ?? user } satisfies Entry, "", HOME);
}

export function setEntryLink(link: string): void {
  history.replaceState({ ...currentEntry(), user: login.peek()?.user }, "", link);
}

export function viewState(view: string): unknown {
  return currentEntry()?.views?.[view];
}

export function setViewState(view: string, state: unknown): void {
  const entry = currentEntry();
  // Browsers limit how often a page may replace its entry.
  if (entry === undefined || JSON.stringify(viewState(view)) === JSON.stringify(state)) return;
  history.replaceState({ ...entry, views: { ...entry.views, [view]: state } }, "");
}

function currentEntry(): Entry | undefined {
  const state: unknown = history.state;
  return typeof state === "object" && state !== null ? (state as Entry) : undefined;
}
