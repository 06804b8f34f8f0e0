import { createSocket } from "node:dgram";
import { createServer } from "node:net";

/** Below the ephemeral port range, so that no client can take the ports of a node that is down. */
const PORT_MIN = 12_000;
const PORT_MAX = 30_000;
const TRIES_MAX = 1_000;
const LOOPBACK = "127.0.0.1";

/** Random free loopback TCP ports. No other test gets them until this process exits. */
export function freePorts(count: number): Promise<readonly number[]> {
  return Promise.all(Array.from({ length: count }, () => freeBasePort([0])));
}

/** Reserves the ports at these offsets from a random base port, and returns the base. */
export async function freeBasePort(offsets: readonly number[]): Promise<number> {
  for (let tries = 0; tries < TRIES_MAX; tries += 1) {
    const base = PORT_MIN + Math.floor(Math.random() * (PORT_MAX - PORT_MIN));
    const usable = offsets.map(async (n) => (await reserve(base + n)) && isFree(base + n));
    if ((await Promise.all(usable)).every(Boolean)) return base;
  }
  throw new Error("there are no free ports");
}

/**
 * A TCP port is unbound while its node is starting or down. The UDP port with the same number serves
 * as a lock between test processes, which the kernel releases when its holder exits.
 */
function reserve(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket("udp4").unref();
    socket.once("error", () => socket.close(() => resolve(false)));
    socket.bind(port, LOOPBACK, () => resolve(true));
  });
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, LOOPBACK, () => server.close(() => resolve(true)));
  });
}
