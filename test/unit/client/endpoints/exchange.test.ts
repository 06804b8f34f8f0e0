// `exchange` sends one HTTP request through a pool, with a timeout. The pool here is a
// stub.
import { stat } from "node:fs";
import type { Dispatcher } from "undici";
import { expect, test } from "vitest";
import { exchange } from "../../../../src/client/endpoints/exchange.ts";
import type { Connection } from "../../../../src/client/endpoints/connection.ts";
import type { Borrower, Pool } from "../../../../src/client/endpoints/pool.ts";

test("a response that arrives while the event loop is blocked is accepted even after the timeout", async () => {
  const controller = {} as Dispatcher.DispatchController;
  const dispatch = (_request: unknown, handler: Dispatcher.DispatchHandler): boolean => {
    handler.onRequestStart?.(controller, undefined);
    // Like socket data, a file system callback runs after timers and before immediates.
    stat(".", () => {
      handler.onResponseStart?.(controller, 204, {}, "");
      handler.onResponseEnd?.(controller, {});
    });
    return true;
  };
  const request = { method: "GET", path: "/", headers: {}, body: undefined } as const;
  const acquire = (borrower: Borrower): void =>
    borrower.use({ client: { dispatch } } as Connection);
  const pool = { acquire, release: () => {} } as unknown as Pool;
  const response = exchange({ pool, headers: {} }, request, { timeoutMs: 20, signal: undefined });
  // Blocks the event loop for longer than the 20 ms timeout.
  const end = performance.now() + 100;
  while (performance.now() < end);
  expect(await response).toMatchObject({ kind: "responded", response: { status: 204 } });
});
