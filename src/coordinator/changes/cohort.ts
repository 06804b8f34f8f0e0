import {
  cursorText,
  isPartialCursor,
  isSnapshotCursor,
  parseCursor,
  type ChangeCursor,
  type CursorScope,
} from "../../core/changes/change-cursor.ts";
import { commonStart, isAtOrBefore, leadOf } from "../../core/changes/cursor-order.ts";
import { KvError } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ChangesRequest, ChangesResult } from "../../ports/operations.ts";
import { placementIn, type ChangesPage } from "./plan.ts";
import { partOfPage } from "./shared-page.ts";

/** A request's `since`. */
type Token = ChangesRequest["since"];

export interface BuiltPage {
  readonly page: ChangesPage;
  /** For encoding its cursors. */
  readonly scope: CursorScope;
}

/**
 * The waiting requests of one feed that one page may serve: those with the cursor from which it starts, and those with
 * a later log cursor.
 */
export class Cohort {
  /** Where the page starts. */
  readonly since: Token;
  /** The later cursors. */
  readonly #later = new Map<Token, ChangeCursor>();
  readonly #results = new Map<Token, ChangesResult | undefined>();

  /**
   * @param first the request whose turn it is
   * @param tokens those of all waiting requests
   * @param leadMax the page starts up to this many entries before the cursor of `first`, to include others
   */
  constructor(
    first: ChangesRequest,
    tokens: ReadonlySet<Token>,
    { leadMax, clusterConfig }: { readonly leadMax: number; readonly clusterConfig: ClusterConfig },
  ) {
    this.since = first.since;
    const { bucket, prefix } = first;
    if (tokens.size === 1 || !clusterConfig.buckets.has(bucket)) return;
    const { members } = placementIn(clusterConfig, bucket);
    const scope = { feed: { bucket, prefix }, clusterConfig, members };
    const own = logCursorOf(scope, first.since);
    if (own === undefined) return;
    const cursors = [...tokens].flatMap((token) => {
      const cursor = logCursorOf(scope, token);
      return cursor === undefined ? [] : [{ token, cursor }];
    });
    let start = own;
    for (const { cursor } of cursors) {
      const isNear = leadMax > 0 && leadOf(own, cursor) <= leadMax;
      if (isNear && !isAtOrBefore(start, cursor)) start = commonStart(start, cursor);
    }
    if (start !== own) this.since = cursorText(scope, start);
    for (const { token, cursor } of cursors) {
      if (token !== this.since && isAtOrBefore(start, cursor)) this.#later.set(token, cursor);
    }
  }

  get hasLaterCursors(): boolean {
    return this.#later.size > 0;
  }

  includes(token: Token): boolean {
    return token === this.since || this.#later.has(token);
  }

  /**
   * Equal cursors get the same object, so that it is encoded once.
   *
   * @returns undefined if the page is of no use to a subscriber with this later cursor
   */
  resultFor(token: Token, built: BuiltPage): ChangesResult | undefined {
    return this.#results.getOrInsertComputed(token, () => {
      const later = this.#later.get(token);
      const page = later === undefined ? built.page : partOfPage(built.page, later);
      return page && resultOf(page, built.scope);
    });
  }
}

function resultOf(page: ChangesPage, scope: CursorScope): ChangesResult {
  const { changes, cursor, start, isCurrent, partial } = page;
  const startCursor = start && cursorText(scope, start);
  return { changes, cursor: cursorText(scope, cursor), startCursor, isCurrent, partial };
}

/** undefined unless the token is a valid cursor that is neither partial nor in a snapshot. */
function logCursorOf(scope: CursorScope, token: Token): ChangeCursor | undefined {
  if (token === undefined || token === "now") return undefined;
  if (isSnapshotCursor(token) || isPartialCursor(token)) return undefined;
  try {
    return parseCursor(scope, token);
  } catch (error) {
    // The request gets this error from a page of its own.
    if (error instanceof KvError) return undefined;
    throw error;
  }
}
