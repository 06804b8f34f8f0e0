import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { RecentlyDelivered } from "../../../core/limits/recently-delivered.ts";
import { latin1Text } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import type { Change, ChangesRequest, ChangesResult } from "../../../ports/operations.ts";
import { changeText } from "../response/change-json.ts";
import { problemJson } from "../response/problem.ts";
import type { ReadableRange } from "../access/granted.ts";
import type { Exchange } from "../exchange.ts";
import type { RouteModules } from "./route.ts";

// The change feed as server-sent events: a loop that long-polls pages of changes and writes each change as an event. An
// event's id is a cursor, so a client that reconnects with Last-Event-ID resumes where it stopped.

export const STREAM_TYPE = "text/event-stream";

/** Proxies close idle connections; the supplied configurations do so after 31 s. */
const HEARTBEAT_MS = 15_000;
/**
 * Send a fresh cursor after this many empty pages, which is ten minutes at one per `HEARTBEAT_MS`. An old cursor could
 * force a new initial snapshot once members have been replaced.
 */
const QUIET_PAGES_MAX = 40;
/** How long a client waits before it connects again. */
const RECONNECT_MS = 1_000;
/** The retry interval and time limit for temporary failures. After that the client can try another node. */
const RETRY_INTERVAL_MS = 500;
const RETRY_MS_MAX = 5_000;
/** How long a stream may stay partial. Only this node may lack the quorums, so the client should then try another. */
const PARTIAL_MS_MAX = 15_000;
/** The size of one chunk. The stream yields to the event loop between chunks. */
const PIECE_LENGTH = 64 * 1024;

type StreamRequest = Omit<ChangesRequest, "waitMs" | "timeoutMs"> & ReadableRange;

/** Streams one server-sent event per change (https://html.spec.whatwg.org/multipage/server-sent-events.html). */
export async function streamChanges(
  exchange: Exchange,
  requested: StreamRequest,
  modules: RouteModules,
): Promise<void> {
  const { request, requestId } = exchange;
  const lastId = String(request.headers["last-event-id"] ?? "");
  const since = lastId === "" ? requested.since : lastId;
  const headers = ["Content-Type", STREAM_TYPE, "Cache-Control", "no-store"];
  // Otherwise nginx buffers small events.
  headers.push("X-Accel-Buffering", "no");
  // Do not wait for changes, so that the response starts immediately.
  const firstRead = nextPage(exchange, { ...requested, since, waitMs: 0 }, modules);
  if (request.method === "HEAD") return firstRead.then(() => exchange.respond(200, headers));
  // Any status but 200 closes an EventSource permanently, so only a permanent failure gets its own status.
  const firstPage = await firstRead.catch((error: unknown) => {
    if (isTransient(error)) return undefined;
    throw error;
  });
  const stream = exchange.openStream(headers);
  const events = new ChangeEvents(requested.withValues);
  await stream.send(preamble(since, firstPage));
  try {
    // If the first page failed temporarily, this throws again, and the client gets the error as an event.
    let page = await firstRead;
    let partialUntil: number | undefined;
    for (;;) {
      for (const piece of events.piecesOf(page)) {
        await stream.send(piece);
        await nextTurn();
      }
      if (stream.isOver || exchange.hasClientClosed) return stream.end();
      partialUntil = page.partial && (partialUntil ?? performance.now() + PARTIAL_MS_MAX);
      const leftMs = Math.ceil((partialUntil ?? Infinity) - performance.now());
      if (leftMs <= 0) throw partialTooLong();
      const waitMs = page.isCurrent || page.partial ? Math.min(HEARTBEAT_MS, leftMs) : 0;
      const next = { ...requested, since: page.cursor, waitMs };
      page = await nextPage(exchange, next, modules);
    }
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    // The client reconnects, and then gets the status if the failure is permanent.
    await stream.send(
      eventText({ type: "problem", data: JSON.stringify(problemJson(error, requestId)) }),
    );
    stream.end();
  }
}

/**
 * The reconnection delay and the first id. No empty line follows them, so they become part of the first event.
 *
 * A client that reconnects during the first page must resume from before it: starting again without a cursor would miss
 * the keys deleted meanwhile. So the id is the position at which the stream starts: the cursor that the client sent, or
 * else the start of the initial snapshot. With `now`, that is the page's own cursor.
 */
function preamble(since: string | undefined, firstPage: ChangesResult | undefined): string {
  const id = since === "now" ? firstPage?.cursor : (since ?? firstPage?.startCursor);
  const retryLine = `retry: ${RECONNECT_MS}\n`;
  return id === undefined ? retryLine : `${retryLine}id: ${id}\n`;
}

function partialTooLong(): KvError {
  const detail =
    "this node reaches too few members to serve the change feed of some partitions; resume at any node";
  return new KvError("read-unavailable", detail);
}

function isTransient(error: unknown): boolean {
  return error instanceof KvError && error.retry === "after" && error.data.reason !== "unprotected";
}

/** @throws KvError a failure that lasts longer than {@link RETRY_MS_MAX}; `forbidden`, `unauthenticated` */
async function nextPage(
  exchange: Exchange,
  requested: StreamRequest & Pick<ChangesRequest, "waitMs">,
  { operations }: RouteModules,
): Promise<ChangesResult> {
  const begun = performance.now();
  for (;;) {
    try {
      // Each page counts as one request towards the user's rate limit.
      exchange.access.charge(1);
      // Fail before reading values if the byte budget for responses is exhausted.
      if (requested.withValues) exchange.checkResponseBudget();
      const page = await operations.changes({ ...requested, timeoutMs: undefined });
      // The user may have lost access during the long poll.
      exchange.access.recheck();
      return page;
    } catch (error) {
      const isLate = performance.now() - begun + RETRY_INTERVAL_MS > RETRY_MS_MAX;
      if (!isTransient(error) || isLate || exchange.hasClientClosed) throw error;
    }
    await sleep(RETRY_INTERVAL_MS);
  }
}

class ChangeEvents {
  readonly #withValues: boolean;
  readonly #delivered = new RecentlyDelivered();
  /** Empty pages since the last `current` event; undefined if the next one is due. */
  #quietPages: number | undefined;
  /** A `partial` event was sent, and no `current` event since. */
  #isPartial = false;

  constructor(withValues: boolean) {
    this.#withValues = withValues;
  }

  /** Yields a page as text chunks. Only events end with an empty line, because some clients treat each as an event. */
  *piecesOf({
    changes,
    cursor,
    isCurrent,
    partial,
  }: ChangesResult): Generator<string, void, undefined> {
    const undelivered = changes.filter((change) => this.#markDelivered(change));
    let text = "";
    for (const [at, change] of undelivered.entries()) {
      // The cursor covers all changes in the page, so only the last event carries it.
      const id = at === undelivered.length - 1 ? cursor : undefined;
      text += eventText({ id, data: changeText(change, this.#withValues) });
      if (text.length < PIECE_LENGTH) continue;
      yield text;
      text = "";
    }
    if (undelivered.length === 0 && this.#quietPages !== undefined) this.#quietPages += 1;
    if (partial !== undefined && !this.#isPartial) {
      this.#isPartial = true;
      this.#quietPages = undefined;
      text += eventText({ id: cursor, type: "partial", data: JSON.stringify({ cursor }) });
    }
    // A `current` event tells the client that it has caught up. After that, it is sent only to refresh the cursor.
    const isCursorDue = this.#quietPages === undefined || this.#quietPages >= QUIET_PAGES_MAX;
    if (isCurrent && isCursorDue) {
      this.#isPartial = false;
      this.#quietPages = 0;
      text += eventText({ id: cursor, type: "current", data: JSON.stringify({ cursor }) });
    }
    // An SSE comment as a heartbeat, so that proxies keep the connection open.
    if (undelivered.length === 0 && text === "") text = ":\n";
    yield text;
  }

  /**
   * Each replica logs a change separately, so the feed repeats it.
   * @returns false if this state of the key was just sent
   */
  #markDelivered(change: Change): boolean {
    const stateWithoutValue = changeText(change, false);
    return this.#delivered.add(latin1Text(change.key), stateWithoutValue);
  }
}

function eventText(event: {
  readonly id?: string | undefined;
  readonly type?: string;
  readonly data: string;
}): string {
  const { id, type, data } = event;
  const idLine = id === undefined ? "" : `id: ${id}\n`;
  const typeLine = type === undefined ? "" : `event: ${type}\n`;
  return `${idLine}${typeLine}data: ${data}\n\n`;
}
