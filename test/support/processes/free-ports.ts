import { createServer } from "node:net";
import process from "node:process";

/** Below the ephemeral port range, so that no client can take the ports of a node that is down. */
const PORT_MIN = 12_000;
const PORT_MAX = 30_000;
/**
 * Concurrent test files use separate ranges, because nothing else reserves the ports of a node that
 * is down.
 */
const PARTS = 4;
const TRIES_MAX = 1_000;

/** Random loopback ports that are currently free. */
export async function freePorts(count: number): Promise<readonly number[]> {
  const ports = new Set<number>();
  const part = (Number(process.env["VITEST_POOL_ID"] ?? 0) || process.pid) % PARTS;
  const size = Math.floor((PORT_MAX - PORT_MIN) / PARTS);
  for (let tries = 0; ports.size < count; tries += 1) {
    if (tries > TRIES_MAX) throw new Error("there are no free ports");
    const port = PORT_MIN + part * size + Math.floor(Math.random() * size);
    if (await isFree(port)) ports.add(port);
  }
  return [...ports];
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
