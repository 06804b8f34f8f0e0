import { isWrite, type Call } from "./call.ts";
import type { KeyQueue, KeyRequest } from "./key-queue.ts";

/**
 * Runs `send` after the earlier calls of the call's session and, with `keys`, after those on its key. The call joins
 * both queues at once, so their orders agree and cannot deadlock.
 */
export function inOrder<T>(
  call: Call<unknown>,
  keys: KeyQueue | undefined,
  send: () => Promise<T>,
): Promise<T> {
  const { target, timeoutMs, signal, session } = call;
  if (keys === undefined) return session === undefined ? send() : session.inTurn(send, signal);
  const [path = target] = target.split("?", 1);
  const request: KeyRequest = { access: isWrite(call) ? "write" : "read", timeoutMs, signal };
  const paths = call.keys?.map((key) => key.path);
  if (paths !== undefined) return keys.runOnAll(paths, request, send);
  if (session === undefined) return keys.run(path, request, send);
  const sessionIsFree = session.inTurn(() => Promise.resolve());
  const result = keys.run(path, request, () => sessionIsFree.then(send));
  void session.inTurn(() => Promise.allSettled([result]));
  return result;
}
