import { connect, type Socket } from "node:net";
import type { Session } from "../load/session.ts";
import { rawAround, type HttpTarget } from "../load/template.ts";
import { randomText } from "../load/values.ts";

const TIMEOUT_MS = 3_000;
/** Many times what the servers' kernel queues hold. With more, the caller would run out of ports and CPU time. */
const PENDING_MAX = 8_192;

/**
 * Sends PUTs as stock HTTP libraries do: a request that finds no free connection opens one, and closes it if no
 * response comes in time. Nothing is retried. It uses raw sockets, so that it can offer ten times a cluster's capacity.
 */
export function openGrowingPool(
  { otherUrls = [], put, url }: HttpTarget,
  keyBytes: number,
): Session {
  const servers = [url, ...otherUrls].map((one) => {
    const { host, hostname, port } = new URL(one);
    const free: Socket[] = [];
    return { free, hostname, port: Number(port), text: rawAround(put, host, keyBytes) };
  });
  const pending = new Map<Socket, (failure: string | undefined) => void>();
  const open = ({ free, hostname, port }: (typeof servers)[number]): Socket => {
    const socket = connect({ host: hostname, port, noDelay: true });
    socket.on("error", () => {}).on("close", () => pending.get(socket)?.("connection"));
    return socket.on("data", (chunk: Buffer) => {
      // Any other chunk is the rest of a body.
      const status = /^HTTP\/1\.1 (\d+)/.exec(chunk.toString("latin1", 0, 12))?.[1];
      if (status === undefined) return;
      free.push(socket);
      pending.get(socket)?.(status.startsWith("2") ? undefined : status);
    });
  };
  let sent = 0;
  return {
    send(_op, key) {
      const server = servers[sent++ % servers.length];
      if (server === undefined) throw new Error("a target has a server");
      while (server.free.at(-1)?.destroyed === true) server.free.pop();
      if (server.free.length === 0 && pending.size >= PENDING_MAX) return Promise.resolve("unsent");
      const socket = server.free.pop() ?? open(server);
      const [before, between, after] = server.text;
      socket.write(before + key + between + randomText(put.valueChars ?? 0) + after, "latin1");
      return new Promise((resolve) => {
        const timer = setTimeout(() => {
          resolve("timeout");
          socket.destroy();
        }, TIMEOUT_MS);
        pending.set(socket, (failure) => {
          clearTimeout(timer);
          pending.delete(socket);
          resolve(failure);
        });
      });
    },
    async close() {
      for (const { free } of servers) for (const socket of free) socket.destroy();
    },
  };
}
