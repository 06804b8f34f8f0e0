import type { CopyBlocker, CopyView, ResyncView } from "../../../ports/node-view.ts";
import type { Transport } from "../../../ports/transport.ts";
import { requestPeer } from "../request-peer.ts";
import {
  Copier,
  type CopierModules,
  type CopierOptions,
  type MissingPartitions,
} from "./copier.ts";
import { HistoryCopier, type HistoryCopierModules } from "./history-copier.ts";
import type { Resync } from "./resync.ts";

interface CopiersModules
  extends
    Omit<CopierModules, "histories" | "history" | "missingPartitions" | "onCopied" | "scan">,
    Pick<HistoryCopierModules, "history"> {
  /** Called when this node has copied everything that its peers have. It then adopts their GC watermark. */
  readonly onCopied: () => Promise<void>;
  /** The partitions that a rebalance moves to this node. */
  readonly inboundTransfers: MissingPartitions & { readonly left: number };
  readonly resync: Resync;
  readonly transport: Pick<Transport, "send">;
}

/**
 * Connects two instances of `Copier` to the peers: one resyncs the partitions that this node's data directory has lost,
 * and one fetches those that a rebalance moves here. It also reports their progress for the node's status.
 */
export class Copiers {
  readonly #modules: CopiersModules;
  readonly #resyncCopier: Copier;
  readonly #inboundCopier: Copier;

  constructor(options: CopierOptions, modules: CopiersModules) {
    const { inboundTransfers, clusterConfig, onCopied, resync, telemetry } = modules;
    const shared: Omit<CopierModules, "missingPartitions"> = {
      ...modules,
      histories: new HistoryCopier(modules),
      scan: (peer, scan, deadline) =>
        requestPeer({ peer, request: { kind: "scan", scan }, deadline }, modules),
    };
    this.#modules = modules;
    this.#resyncCopier = new Copier(options, {
      ...shared,
      missingPartitions: resync.missingPartitions,
      awaitedOnProbation: () => resync.probation.awaited,
      onCopied: async ({ isLossAccepted }) => {
        telemetry.log.info({}, "resync complete: the data directory is in sync");
        // After `--accept-data-loss`, the peers' GC watermark is not adopted. It would claim that every older key that
        // this node lacks was deleted. A lost replica that returns after all would then purge the only copy of such a
        // key.
        if (!isLossAccepted) await onCopied();
      },
    });
    this.#inboundCopier = new Copier(options, {
      ...shared,
      missingPartitions: inboundTransfers,
      onCopied: async () => {
        telemetry.log.info({}, "inbound transfer complete: all partitions are copied");
        // Only a joining node adopts the watermark: like a resynced node, it has received everything from other
        // replicas. A full member, one from before this rebalance, also has partitions that it did not copy.
        if (!clusterConfig().layout.isFullMember(options.id)) await onCopied();
      },
    });
    resync.watch(() => this.wake());
  }

  /** Called when there may be something to copy, or a peer to copy it from. */
  wake(): void {
    this.#resyncCopier.wake();
    this.#inboundCopier.wake();
  }

  async close(): Promise<void> {
    await Promise.all([this.#resyncCopier.close(), this.#inboundCopier.close()]);
  }

  /** undefined unless an inbound transfer is copying. */
  get inboundProgress(): CopyView | undefined {
    return this.#inboundCopier.progress(this.#modules.inboundTransfers.left);
  }

  /** The peers from which an inbound transfer cannot copy at present, and why. */
  get inboundBlockers(): readonly CopyBlocker[] {
    if (this.#modules.inboundTransfers.left === 0) return [];
    return [...this.#inboundCopier.blockers].map(([node, why]) => ({ node, why }));
  }

  /** The resync status, including the peers that block the copy. */
  get view(): ResyncView | undefined {
    const { awaitsVote, view } = this.#modules.resync;
    // Operators stop the next node when this ends. Without this node's vote, the rest could have no majority.
    if (view === undefined)
      return awaitsVote ? { cause: "lost", partitions: 0, awaited: [] } : undefined;
    const blockers = [...this.#resyncCopier.blockers].map(([node, blocker]) => ({
      node,
      what: `a copy of its partitions: ${blocker}`,
    }));
    return {
      ...view,
      awaited: [...view.awaited, ...blockers],
      progress: this.#resyncCopier.progress(view.partitions),
    };
  }
}
