import type { NodeId } from "../core/ids.ts";
import type { InProcessNetwork } from "../simulation/adapters/in-process-network.ts";
import type { TimeLine } from "../simulation/adapters/virtual-clock.ts";

interface LinkFault {
  readonly from: NodeId;
  readonly to: NodeId;
  isCut: boolean;
  delayMs: number;
}

/** The cuts and delays of a test cluster's network. They outlast the restart of a node. */
export class LinkFaults {
  readonly #network: InProcessNetwork;
  readonly #time: TimeLine;
  readonly #faults = new Map<string, LinkFault>();
  /** Each function delivers a delayed message. */
  readonly #delayed = new Set<() => void>();

  constructor({ network, time }: { readonly network: InProcessNetwork; readonly time: TimeLine }) {
    this.#network = network;
    this.#time = time;
  }

  /** One of the faults, in words; undefined if there is none. */
  get example(): string | undefined {
    const fault = [...this.#faults.values()].find(({ isCut, delayMs }) => isCut || delayMs > 0);
    return (
      fault && `the link from ${fault.from} to ${fault.to} is ${fault.isCut ? "cut" : "delayed"}`
    );
  }

  /** How long a request of `from` and its response take; Infinity if the link is cut. */
  roundTripMs(from: NodeId, to: NodeId): number {
    const forth = this.#fault(from, to);
    return forth.isCut ? Infinity : forth.delayMs + this.#fault(to, from).delayMs;
  }

  cut(from: NodeId, to: NodeId): void {
    this.#fault(from, to).isCut = true;
    this.#network.cut(from, to);
  }

  uncut(from: NodeId, to: NodeId): void {
    this.#fault(from, to).isCut = false;
    this.#network.heal(from, to);
  }

  delay(from: NodeId, to: NodeId, ms: number): void {
    this.#fault(from, to).delayMs = ms;
    this.#network.setDeliveryPolicy(from, to, ms === 0 ? undefined : () => [this.#arrival(ms)]);
  }

  /** Also delivers the delayed messages, so that none surprises a later part of the test. */
  heal(): void {
    const faults = [...this.#faults.values()];
    this.#faults.clear();
    for (const { from, to } of faults) this.#network.setDeliveryPolicy(from, to, undefined);
    for (const deliver of this.#delayed) deliver();
    for (const { from, to } of faults) this.#network.heal(from, to);
  }

  #arrival(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const deliver = (): void => {
        timer.cancel();
        this.#delayed.delete(deliver);
        resolve();
      };
      const timer = this.#time.after(ms, deliver);
      this.#delayed.add(deliver);
    });
  }

  #fault(from: NodeId, to: NodeId): LinkFault {
    const name = `${from} ${to}`;
    return this.#faults.getOrInsertComputed(name, () => ({ from, to, isCut: false, delayMs: 0 }));
  }
}
