import type { Call } from "./call.ts";
import type { KeyQueue, KeyRequest } from "./key-queue.ts";

/**
 * Runs `send` after the earlier calls of the call's session and, with `keys`, after those on its key. The call joins
 * both queues at once, so their orders agree and cannot deadlock.
 */
export function inOrder<T>(
  { method, target, timeoutMs, signal, session }: Call<unknown>,
  keys: KeyQueue | undefined,
  send: () => Promise<T>,
): Promise<T> {
  if (keys === undefined) return session === undefined ? send() : session.inTurn(send, signal);
  const [path = target] = target.split("?", 1);
  const request: KeyRequest = { access: method === "GET" ? "read" : "write", timeoutMs, signal };
  if (session === undefined) return keys.run(path, request, send);
  const sessionIsFree = session.inTurn(() => Promise.resolve());
  const result = keys.run(path, request, () => sessionIsFree.then(send));
  void session.inTurn(() => Promise.allSettled([result]));
  return result;
}
