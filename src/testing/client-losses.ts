import type { Socket } from "node:net";
import { latin1Text } from "../core/encoding/bytes.ts";

/** A count skips the client's probes and its change feeds, which a test cannot foresee. */
const COUNTED_REQUEST = /^[A-Z]+ \/v1\/(?:kv|kv64|batch|transaction)\b/;
const REQUEST_START_BYTES = 32;

export interface Loss {
  readonly of: "requests" | "responses";
  /** undefined: all. */
  readonly nodes?: readonly string[] | undefined;
  /** undefined: all traffic, until a heal. */
  readonly count?: number | undefined;
}

/** Decides, for each chunk of bytes on one connection, whether it is lost. */
export interface ConnectionLoss {
  dropsRequest(bytes: Uint8Array): boolean;
  dropsResponse(): boolean;
}

/** The traffic that is lost between clients and nodes. */
export class ClientLosses {
  /** Each with the number of requests that it still affects. */
  readonly #losses = new Map<Loss, number>();
  /** The open connections that have lost bytes. */
  readonly #silenced = new Set<Socket>();

  add(loss: Loss): void {
    this.#losses.set(loss, loss.count ?? Infinity);
  }

  heal(): void {
    this.#losses.clear();
  }

  /** Their clients reconnect at once. Otherwise a long poll would hide a change until its timeout. */
  resetSilenced(): void {
    for (const socket of this.#silenced) socket.resetAndDestroy();
  }

  /** TCP delivers nothing after a gap, so a direction that has lost bytes stays silent, also after a heal. */
  ofConnection(node: string, socket: Socket): ConnectionLoss {
    const isSilent = { requests: false, responses: false };
    const drops = (of: Loss["of"], isCounted: boolean): boolean => {
      isSilent[of] ||= this.#take(of, node, isCounted);
      if (isSilent[of] && !socket.destroyed) this.#silenced.add(socket);
      return isSilent[of];
    };
    socket.once("close", () => this.#silenced.delete(socket));
    return {
      dropsRequest: (bytes) => {
        const isCounted = COUNTED_REQUEST.test(latin1Text(bytes.subarray(0, REQUEST_START_BYTES)));
        if (drops("requests", isCounted)) return true;
        if (isCounted) drops("responses", true);
        return false;
      },
      dropsResponse: () => drops("responses", false),
    };
  }

  #take(of: Loss["of"], node: string, isCounted: boolean): boolean {
    for (const [loss, left] of this.#losses) {
      if (loss.of !== of || loss.nodes?.includes(node) === false) continue;
      if (left !== Infinity && !isCounted) continue;
      if (left > 1) this.#losses.set(loss, left - 1);
      else this.#losses.delete(loss);
      return true;
    }
    return false;
  }
}
