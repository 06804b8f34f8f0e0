import { createServer, type AddressInfo, type Socket } from "node:net";
import { VERSION } from "../core/releases/build.ts";
import { listen } from "../node/io/listen.ts";
import { systemRng } from "../node/io/system-rng.ts";
import { systemTelemetry } from "../node/io/telemetry.ts";
import { InProcessNetwork } from "../simulation/adapters/in-process-network.ts";
import { SkippingTime } from "./skipping-time.ts";
import type { Listener, Surroundings } from "./surroundings.ts";

const HOST = "127.0.0.1";

/** Real time, real ports and real randomness. */
export const REAL_SURROUNDINGS: Surroundings = {
  // In idle mode, `settle` would have to skip seconds for each heartbeat, which could expire a test's keys.
  nodeOptions: { restAfterMs: Infinity },
  time: (behindMs) => new SkippingTime(behindMs),
  after(ms, action) {
    const timer = setTimeout(action, ms);
    return { cancel: () => clearTimeout(timer) };
  },
  network: () => new InProcessNetwork(),
  rng: systemRng,
  // The port stays bound while the node is stopped, or a cluster of a parallel test could take it.
  async listen(_, port) {
    const server = createServer({ noDelay: true, allowHalfOpen: true }, (socket) =>
      relay(socket, port),
    );
    await listen(server, { host: HOST, port: 0 });
    return { host: HOST, port: (server.address() as AddressInfo).port };
  },
  telemetry(node, { onLine, onScrape }) {
    const telemetry = systemTelemetry({
      level: "warn",
      base: { version: VERSION, node },
      destination: { write: onLine },
    });
    telemetry.onScrape(onScrape);
    return telemetry;
  },
};

function relay(socket: Socket, port: Listener): void {
  // An error without a listener would end the thread.
  socket.on("error", () => {});
  const toNode = port.accept((segment, done) => {
    if (segment === "end") socket.end();
    else if (segment !== "reset") socket.write(segment, () => done?.());
    // A socket that has been shut down cannot be reset.
    else if (socket.writableEnded) socket.destroy();
    else if (!socket.destroyed) socket.resetAndDestroy();
  });
  socket.on("data", (bytes: Uint8Array) => toNode(bytes));
  socket.on("end", () => toNode("end"));
  socket.on("close", () => toNode("reset"));
}
