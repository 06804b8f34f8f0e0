import type { Duplex } from "node:stream";
import type { SharedArrival } from "./send-times.ts";

/** What a worker knows about the client of a request that it relays to its member. */
export interface RelayedClient {
  readonly address: string | undefined;
  /** Empty if the client sent no valid certificate with a name. */
  readonly certificateName: string;
  readonly certificateRejection: string | undefined;
  readonly requestId: string;
  readonly arrival: SharedArrival;
}

/** For each connection from a worker, the client of its current request. Workers do not pipeline. */
export const RELAYED_CLIENTS = new WeakMap<Duplex, RelayedClient>();
