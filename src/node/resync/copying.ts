import type { ResyncView } from "../../ports/node-view.ts";
import type { Transport } from "../../ports/transport.ts";
import { requestPeer } from "../request-peer.ts";
import { Copier } from "./copier.ts";
import type { CopierModules, CopierOptions, Lacking } from "./copier.ts";
import type { Resync } from "./resync.ts";

interface CopyingModules extends Omit<CopierModules, "lacking" | "scan"> {
  /** The partitions that a rebalance moves to this node. */
  readonly arrivals: Lacking;
  readonly resync: Resync;
  readonly transport: Pick<Transport, "send">;
}

/** Runs two copiers: one for the resync of lost partitions, and one for inbound transfers. */
export class Copying {
  readonly #resync: Resync;
  readonly #lost: Copier;
  readonly #arriving: Copier;

  constructor(options: CopierOptions, modules: CopyingModules) {
    const { arrivals, document, onCopied, resync, telemetry } = modules;
    const copying: Omit<CopierModules, "lacking"> = {
      ...modules,
      scan: (peer, scan, deadline, stored) =>
        requestPeer(
          { peer, request: { kind: "scan", scan }, deadline },
          (payload) => stored.decode(payload),
          modules,
        ),
    };
    this.#resync = resync;
    this.#lost = new Copier(options, {
      ...copying,
      lacking: resync.lacking,
      onCopied: () => {
        telemetry.log.info({}, "resync complete: the data directory is in sync");
        return onCopied();
      },
    });
    this.#arriving = new Copier(options, {
      ...copying,
      lacking: arrivals,
      onCopied: async () => {
        telemetry.log.info({}, "inbound transfer complete: all partitions are copied");
        // A joining node had no data before. Like a resynced node, it has received everything from other replicas.
        if (!document().layout.isFullMember(options.id)) await onCopied();
      },
    });
    resync.watch(() => this.wake());
  }

  /** Called when there may be something to copy, or a peer to copy it from. */
  wake(): void {
    this.#lost.wake();
    this.#arriving.wake();
  }

  async close(): Promise<void> {
    await Promise.all([this.#lost.close(), this.#arriving.close()]);
  }

  /** The resync status, including the peers that block the copy. */
  get view(): ResyncView | undefined {
    const { view } = this.#resync;
    if (view === undefined) return undefined;
    const obstacles = [...this.#lost.obstacles].map(([node, obstacle]) => ({
      node,
      what: `a copy of its partitions: ${obstacle}`,
    }));
    return { ...view, awaited: [...view.awaited, ...obstacles] };
  }
}
