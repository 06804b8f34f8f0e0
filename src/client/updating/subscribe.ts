import { RecentlyDelivered } from "../../core/limits/recently-delivered.ts";
import type { ChangesOptions, ChangesPageOptions } from "../calls/call-options.ts";
import type { Change, ChangesPage } from "../calls/changes-page.ts";

/** Shorter than nodes, and the proxies that come with them, let a request wait. */
const WAIT_MS = 25_000;

/** A change, and where to go on once it has been dealt with. */
export type Followed<Item extends Change> = Item & {
  /**
   * Store it with what you made of the change, and give it as `since` to go on later: nothing is missed, though some
   * changes may come again. undefined only in the first page from a node before 0.6.0: to resume from there, discard
   * your copy and start without `since`.
   */
  readonly cursor: string | undefined;
};

/** Yields one change after the other, and waits for the next. */
export async function* subscribe<Item extends Change>(
  { since, ...options }: ChangesOptions,
  pageOf: (options: ChangesPageOptions) => Promise<ChangesPage<Item>>,
): AsyncGenerator<Followed<Item>, never, undefined> {
  const told = new RecentlyDelivered();
  let cursor = since;
  for (;;) {
    // `now` is another moment each time, so nobody could go on from it: the first cursor has to come at once.
    const about = cursor === "now" ? { pageLimit: 1 } : { waitMs: WAIT_MS };
    const page = await pageOf({ ...options, since: cursor, ...about });
    cursor ??= page.startCursor;
    const changes = page.changes.filter((change) => told.add(nameOf(change), stateOf(change)));
    for (const [at, change] of changes.entries()) {
      // The cursor of the page stands behind all its changes.
      const isLast = at === changes.length - 1;
      yield Object.assign(change, { cursor: isLast ? page.cursor : cursor });
    }
    cursor = page.cursor;
  }
}

function nameOf({ key }: Change): string {
  return typeof key === "string" ? `"${key}` : key.join(" ");
}

function stateOf({ etag, deleted, expired }: Change): string {
  return `${deleted || expired ? "gone" : "there"} ${etag}`;
}
