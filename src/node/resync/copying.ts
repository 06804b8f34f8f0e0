import type { ResyncView } from "../../ports/node-view.ts";
import type { Transport } from "../../ports/transport.ts";
import { requestPeer } from "../request-peer.ts";
import { Copier } from "./copier.ts";
import type { CopierModules, CopierOptions, MissingPartitions } from "./copier.ts";
import type { Resync } from "./resync.ts";

interface CopyingModules extends Omit<CopierModules, "missingPartitions" | "scan"> {
  /** The partitions that a rebalance moves to this node. */
  readonly inboundTransfers: MissingPartitions;
  readonly resync: Resync;
  readonly transport: Pick<Transport, "send">;
}

/** Runs two copiers: one for the resync of lost partitions, and one for inbound transfers. */
export class Copying {
  readonly #resync: Resync;
  readonly #lost: Copier;
  readonly #inbound: Copier;

  constructor(options: CopierOptions, modules: CopyingModules) {
    const { inboundTransfers, clusterConfig, onCopied, resync, telemetry } = modules;
    const copying: Omit<CopierModules, "missingPartitions"> = {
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
      missingPartitions: resync.missingPartitions,
      onCopied: () => {
        telemetry.log.info({}, "resync complete: the data directory is in sync");
        return onCopied();
      },
    });
    this.#inbound = new Copier(options, {
      ...copying,
      missingPartitions: inboundTransfers,
      onCopied: async () => {
        telemetry.log.info({}, "inbound transfer complete: all partitions are copied");
        // A joining node had no data before. Like a resynced node, it has received everything from other replicas.
        if (!clusterConfig().layout.isFullMember(options.id)) await onCopied();
      },
    });
    resync.watch(() => this.wake());
  }

  /** Called when there may be something to copy, or a peer to copy it from. */
  wake(): void {
    this.#lost.wake();
    this.#inbound.wake();
  }

  async close(): Promise<void> {
    await Promise.all([this.#lost.close(), this.#inbound.close()]);
  }

  /** The resync status, including the peers that block the copy. */
  get view(): ResyncView | undefined {
    const { view } = this.#resync;
    if (view === undefined) return undefined;
    const blockers = [...this.#lost.obstacles].map(([node, blocker]) => ({
      node,
      what: `a copy of its partitions: ${blocker}`,
    }));
    return { ...view, awaited: [...view.awaited, ...blockers] };
  }
}
