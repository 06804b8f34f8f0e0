import { KvError } from "../../core/errors.ts";
import { RecentlyDelivered } from "../../core/limits/recently-delivered.ts";
import { checkOptions } from "../arguments.ts";
import { OPTIONS } from "../calls/option-names.ts";
import type { ChangesOptions } from "../calls/call-options.ts";
import type { Change } from "../calls/changes-page.ts";
import { feedPages, WAIT_MS_MAX, type FetchPage } from "./feed-pages.ts";
import { StatusReporter } from "./feed-status.ts";

/** A change from the change feed, with the cursor to resume from after processing it. */
export type ChangeEvent<Item extends Change = Change> = Item & {
  /**
   * Store it together with the result of processing the change, and pass it as `since` to resume. Delivery is at least
   * once: no change is missed, but some may be repeated.
   */
  readonly cursor: string;
};

/** Long-polls the change feed and yields one change at a time. */
export async function* subscribe<Item extends Change>(
  input: ChangesOptions,
  fetchPage: FetchPage<Item>,
): AsyncGenerator<ChangeEvent<Item>, never, undefined> {
  checkOptions(input, OPTIONS.changes);
  const { onStatus, ...options } = input;
  const delivered = new RecentlyDelivered();
  const reporter = new StatusReporter(onStatus);
  const pages = feedPages(options, { waitMs: WAIT_MS_MAX, reporter }, fetchPage);
  let cursor = options.since;
  for (;;) {
    const { value: page } = await pages.next();
    const before = cursor ?? page.startCursor;
    if (before === undefined)
      throw new KvError("answer-invalid", "the first page has no startCursor");
    const changes = page.changes.filter((change) => delivered.add(nameOf(change), stateOf(change)));
    for (const [at, change] of changes.entries()) {
      // The page's cursor covers all its changes, so only the last change gets it.
      const isLast = at === changes.length - 1;
      yield Object.assign(change, { cursor: isLast ? page.cursor : before });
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
