import { setImmediate } from "node:timers/promises";

/** Requests the next page while the caller processes the current one. */
export async function* readAhead<Page>(pages: AsyncIterator<Page>): AsyncGenerator<Page> {
  for (let page = await pages.next(); page.done !== true;) {
    const next = pages.next();
    // Prevents an unhandled rejection if the caller stops first.
    next.catch(() => undefined);
    // The request is sent only when the event loop runs.
    await setImmediate();
    yield page.value;
    page = await next;
  }
}
