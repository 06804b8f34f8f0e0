import type { NodeId } from "../../../core/ids.ts";
import { isAtBaseline } from "../../../core/layout/finalisation.ts";
import type { HistoryCursor, HistoryPart, HistoryRequest } from "../../../core/messages/history.ts";
import type { ReplicaResponse } from "../../../core/response.ts";
import { SerialQueue } from "../../background/serial-queue.ts";
import type { Store } from "../../replica/store/store.ts";
import { requestPeer, type PeerRequestModules } from "../request-peer.ts";

const REQUEST_MS_MAX = 10_000;
/** Twice what a whole history takes. It ends the copy from a source that evicts ids faster than they are fetched. */
const REQUESTS_MAX = 64;

export interface HistoryCopierModules extends PeerRequestModules {
  readonly history: Pick<Store["history"], "addCopied" | "hasRoomForCopies" | "noteGap">;
}

interface Source {
  /** The copies of several partitions share the cursor. */
  readonly queue: SerialQueue;
  cursor: HistoryCursor;
}

/**
 * Copies the write histories of the replicas from which this node copies a partition.
 *
 * Invariant: once a partition is in sync, this replica knows the id of every write that its sources knew, or reports a
 * shorter history. Suppose that n1 and n2 have stored a write, and 16 more. If n2 lost its disk and got only the
 * record back, n2 and n3 would be a quorum that has never seen the id. They could refuse every write of the key that
 * may be a repeat, but with an `Idempotency-Key` that is every write.
 */
export class HistoryCopier {
  readonly #modules: HistoryCopierModules;
  readonly #sources = new Map<NodeId, Source>();

  constructor(modules: HistoryCopierModules) {
    this.#modules = modules;
  }

  /**
   * Call it after the partition's records were copied from the peer: an id that they no longer list is then in its
   * history.
   *
   * @returns the reason if the peer has failed
   */
  copy(peer: NodeId, partition: number): Promise<string | undefined> {
    const source = this.#sources.getOrInsertComputed(peer, () => ({
      queue: new SerialQueue(),
      cursor: { run: "", next: 0 },
    }));
    return source.queue.run(() => this.#catchUp(peer, source, partition));
  }

  async #catchUp(peer: NodeId, source: Source, partition: number): Promise<string | undefined> {
    const { clock, clusterConfig, history } = this.#modules;
    // Below the baseline, the data directory may go back to a release that cannot read copied entries.
    const mayCopy = isAtBaseline(clusterConfig());
    for (let sent = 0; mayCopy && history.hasRoomForCopies && sent < REQUESTS_MAX; sent++) {
      const request = { kind: "history", history: { partition, cursor: source.cursor } } as const;
      const deadline = clock.now() + REQUEST_MS_MAX;
      const response = await requestPeer({ peer, request, deadline }, this.#modules);
      if (response.kind !== "ok") return response.reason;
      const { cursor, ended, entries, knownMs } = response.value;
      history.addCopied(entries);
      source.cursor = cursor;
      if (!ended) continue;
      history.noteGap(partition, knownMs);
      return undefined;
    }
    history.noteGap(partition);
    return undefined;
  }
}

/** The source's side. */
export function serveHistory(
  { partition, cursor }: HistoryRequest,
  { directory, history }: Pick<Store, "directory" | "history">,
  resync: { readonly isInSync: (partition: number) => boolean },
): ReplicaResponse<HistoryPart> {
  // It may have lost its disk since it was scanned.
  if (!resync.isInSync(partition)) return { kind: "refused", reason: "resynchronising" };
  const run = `${directory.state.directoryId}.${directory.state.startEpoch}`;
  const { next, ...part } = history.read(partition, cursor.run === run ? cursor.next : 0);
  return { kind: "ok", value: { ...part, cursor: { run, next } } };
}
