import { equalBytes } from "../../../src/core/encoding/bytes.ts";
import type { NodeId } from "../../../src/core/ids.ts";
import type { ConfigRequest } from "../../../src/core/messages/cluster-config.ts";
import { decodeRequest, type PeerRequest } from "../../../src/core/messages/request.ts";
import type { Step } from "../../../src/core/messages/transaction-step.ts";
import type { RecordKey } from "../../../src/core/record-key.ts";
import type { Arrival, Message } from "../../../src/simulation/adapters/in-process-network.ts";
import { LATENCY_MS } from "../../support/virtual/virtual-cluster.ts";

/** Which messages to hold back. A field that is left out matches any. */
export interface MessageFilter {
  readonly kind: PeerRequest["kind"] | readonly PeerRequest["kind"][];
  /** For cluster configuration messages: the protocol step. */
  readonly ask?: ConfigRequest["ask"];
  /** For a forwarded step of a transaction: its kind. */
  readonly step?: Step["kind"];
  /** For a message about one key. */
  readonly key?: RecordKey;
  /** The message arrives as usual, and a second copy of it is held back. */
  readonly holdsCopy?: true;
  readonly leg?: "request" | "response";
  /** The sender. For a response, this is the node that received the request. */
  readonly from?: NodeId | readonly NodeId[];
  readonly to?: NodeId | readonly NodeId[];
}

/** Messages that a schedule holds back until it releases or drops them. */
export class Hold {
  readonly #filter: MessageFilter;
  readonly #pending: (() => void)[] = [];
  #state: "holding" | "released" | "dropping" = "holding";

  constructor(filter: MessageFilter) {
    this.#filter = filter;
  }

  /** How many are held back. */
  get count(): number {
    return this.#pending.length;
  }

  /** undefined if this hold does not affect the message. */
  arrivalsOf(message: Message): readonly Arrival[] | undefined {
    if (this.#state === "released" || !this.#matches(message)) return undefined;
    if (this.#state === "dropping") return [];
    const held = new Promise<void>((resolve) => {
      this.#pending.push(resolve);
    });
    return this.#filter.holdsCopy === true ? [LATENCY_MS, held] : [held];
  }

  /** The messages held back arrive now, and later ones travel as usual. */
  release(): void {
    this.#state = "released";
    for (const deliver of this.#pending.splice(0)) deliver();
  }

  /** The messages held back never arrive, and neither do later ones that match, until {@link release}. */
  drop(): void {
    this.#state = "dropping";
    this.#pending.length = 0;
  }

  #matches({ leg, from, to, request }: Message): boolean {
    if (leg !== "request" && leg !== "response") return false;
    const filter = this.#filter;
    if (filter.leg !== undefined && filter.leg !== leg) return false;
    if (!isAmong(from, filter.from) || !isAmong(to, filter.to)) return false;
    const decoded = decodeRequest(request).request;
    const forward = decoded.kind === "forward" ? decoded.forward : undefined;
    if (filter.step !== undefined && filter.step !== forward?.step?.kind) return false;
    const key = "key" in decoded ? decoded.key : forward?.key;
    if (filter.key !== undefined && !(key && equalBytes(key, filter.key))) return false;
    const step = decoded.kind === "document" ? decoded.question.ask : undefined;
    return isAmong(decoded.kind, filter.kind) && (filter.ask === undefined || filter.ask === step);
  }
}

function isAmong<T extends string>(one: T, filter: T | readonly T[] | undefined): boolean {
  if (filter === undefined || typeof filter === "string")
    return filter === undefined || filter === one;
  return filter.includes(one);
}
