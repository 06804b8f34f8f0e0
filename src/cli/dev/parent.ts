import process from "node:process";
import { KvError } from "../../core/errors.ts";
import { HEALED, type DevNetwork, type NetworkChange } from "../../core/membership/dev-network.ts";
import {
  DEV_START_MS_MAX,
  type DevAction,
  type DevNodes,
  type DevNodeView,
} from "../../ports/dev-nodes.ts";
import { APPLY_TIMEOUT_MS, isToNode, type FromNode, type ToNode } from "./messages.ts";

const TIMEOUT_MS = 5_000;
/** A request expires this long before its timeout, so that `kv dev` cannot begin it after its caller got the failure. */
const EXPIRY_MARGIN_MS = 100;

type Channel = Pick<NodeJS.Process, "on" | "once" | "send">;

/** A node's handle on the `kv dev` that started it. Under any other parent it receives no node list and stays inactive. */
export class DevParent implements DevNodes {
  readonly #channel: Channel;
  #all: readonly DevNodeView[] | undefined;
  /** Callbacks of pending requests, by id. They receive undefined on success. */
  readonly #waiting = new Map<number, (failure: KvError | undefined) => void>();
  readonly #networkListeners: (() => Promise<void> | void)[] = [];
  #network = HEALED;
  #count = 0;
  #isServing = false;
  #hasJoined = (): boolean => false;

  /** @param channel between this process and its parent */
  constructor(channel: Channel = process) {
    this.#channel = channel;
    channel.on("message", (message) => {
      if (isToNode(message)) this.#onMessage(message);
    });
    channel.once("disconnect", () => {
      this.#all = undefined;
      for (const end of this.#waiting.values()) end(outcomeUnknown("kv dev has exited"));
    });
  }

  get all(): readonly DevNodeView[] | undefined {
    return this.#all;
  }

  async act(node: string, action: DevAction): Promise<() => void> {
    const timeoutMs = TIMEOUT_MS + (action === "start" ? DEV_START_MS_MAX : 0);
    const id = await this.#request(timeoutMs, (it) => ({ ...it, kind: "ask", node, action }));
    return () => this.#send({ kind: "answered", id });
  }

  get network(): DevNetwork {
    return this.#network;
  }

  async changeNetwork(change: NetworkChange): Promise<void> {
    // A heal that pauses repair takes two steps.
    const timeoutMs = TIMEOUT_MS + 2 * APPLY_TIMEOUT_MS;
    await this.#request(timeoutMs, (it) => ({ ...it, kind: "change-network", change }));
  }

  watchNetwork(listener: () => Promise<void> | void): void {
    this.#networkListeners.push(listener);
  }

  reportJoined(hasJoined: () => boolean): void {
    this.#hasJoined = hasJoined;
  }

  /** @returns the id of the request @throws KvError `dev-failed` */
  async #request(
    timeoutMs: number,
    messageOf: (request: { id: number; expiresAt: number }) => FromNode,
  ): Promise<number> {
    this.#count += 1;
    const id = this.#count;
    const expiresAt = Date.now() + timeoutMs - EXPIRY_MARGIN_MS;
    const failure = await new Promise<KvError | undefined>((resolve) => {
      const silence = "kv dev does not respond: if Ctrl-Z has stopped it, type fg in its terminal";
      const timer = setTimeout(() => resolve(outcomeUnknown(silence)), timeoutMs);
      this.#waiting.set(id, (result) => {
        clearTimeout(timer);
        resolve(result);
      });
      this.#send(messageOf({ id, expiresAt }));
    });
    this.#waiting.delete(id);
    if (failure !== undefined) throw failure;
    return id;
  }

  /** Marks the node as serving. `kv dev` is notified once the node list has arrived too, which the console needs. */
  serving(): void {
    this.#isServing = true;
    if (this.#all !== undefined) this.#send({ kind: "serving" });
  }

  #onMessage(message: ToNode): void {
    if (message.kind === "network") {
      this.#network = message.network;
      const applied = Promise.all(this.#networkListeners.map(async (listener) => listener()));
      void applied.then(() => this.#send({ kind: "applied", version: message.version }));
      return;
    }
    if (message.kind === "probe") {
      if (this.#hasJoined()) this.#send({ kind: "joined" });
      return;
    }
    if (message.kind === "nodes") {
      const isFirst = this.#all === undefined;
      this.#all = message.nodes;
      if (isFirst && this.#isServing) this.#send({ kind: "serving" });
      return;
    }
    const failure = message.kind === "failed" ? new KvError("dev-failed", message.why) : undefined;
    this.#waiting.get(message.id)?.(failure);
  }

  #send(message: FromNode): void {
    // Send errors are ignored: if the channel has closed, `disconnect` fails the pending requests.
    this.#channel.send?.(message, undefined, undefined, () => undefined);
  }
}

function outcomeUnknown(why: string): KvError {
  return new KvError("dev-failed", why, { outcome: "unknown" });
}
