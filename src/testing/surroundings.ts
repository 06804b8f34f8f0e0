import type { Address } from "../core/address.ts";
import type { Config } from "../core/config/config.ts";
import type { NodeId } from "../core/ids.ts";
import type { RouteModules } from "../node/http/routes/route.ts";
import type { Timer } from "../ports/clock.ts";
import type { Rng } from "../ports/rng.ts";
import type { InProcessNetwork } from "../simulation/adapters/in-process-network.ts";
import type { Send } from "./memory-socket.ts";
import type { ClusterTime } from "./cluster-time.ts";

/** The founders, and all nodes that are ever added. */
export const MACHINES_MAX = 16;

export type NodeTelemetry = RouteModules["telemetry"];

/** See `ClientPort`. */
export interface Listener {
  readonly isAttached: boolean;
  accept(send: Send): Send;
}

/** All that differs between a cluster in real time and a seeded one. */
export interface Surroundings {
  readonly nodeOptions: Partial<Config>;
  /** @param behindMs how far the wall clock starts behind the application's */
  time(behindMs: number): ClusterTime;
  /** A timer on the application's time, which is also that of its connections. */
  after(ms: number, action: () => void): Timer;
  network(): InProcessNetwork;
  /** The randomness of a new process of this node. */
  rng(id: NodeId): Rng;
  /** Makes the port reachable for clients. */
  listen(id: NodeId, port: Listener): Promise<Address>;
  telemetry(
    id: NodeId,
    hooks: { readonly onLine: (line: string) => void; readonly onScrape: () => void },
  ): NodeTelemetry;
  /** Replaces the measurement of the real CPU. */
  readonly cpuDemand?: () => number;
}
