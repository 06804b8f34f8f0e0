import { Pool } from "undici";
import type { Session } from "./session.ts";
import { bodyOf, KEY_MARK, type HttpTarget } from "./template.ts";

export function openHttpSession(target: HttpTarget, connections: number): Session {
  const urls = [target.url, ...(target.otherUrls ?? [])];
  const pools = urls.map(
    (url) => new Pool(url, { connections: Math.ceil(connections / urls.length), pipelining: 1 }),
  );
  let sent = 0;
  return {
    send: (op, key) => {
      const { method, path, headers } = target[op];
      return new Promise((resolve) => {
        let status = 0;
        const pool = pools[sent++ % pools.length];
        pool?.dispatch(
          {
            method,
            path: path.replace(KEY_MARK, key),
            headers: { ...headers },
            body: bodyOf(target[op], key) ?? null,
          },
          {
            onRequestStart: () => {},
            onResponseStart: (_controller, statusCode) => void (status = statusCode),
            onResponseData: () => {},
            onResponseEnd: () =>
              resolve(status >= 200 && status < 300 ? undefined : `answered ${status}`),
            onResponseError: (_controller, error) => resolve(`no answer: ${error.message}`),
          },
        );
      });
    },
    close: async () => {
      await Promise.all(pools.map((pool) => pool.close()));
    },
  };
}
