import type { RunningOperations } from "../../coordinator/admission/running-operations.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Sequencer, Sequencers } from "../../ports/sequencer.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Purpose, Replicas } from "../../ports/replicas.ts";
import type { Membership } from "../membership/membership.ts";
import { RemoteReplica } from "./remote-replica.ts";

interface MemberReplicasModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  /** This node still has inbound transfers, so other replicas are queried first. */
  readonly isInbound: () => boolean;
  readonly membership: Membership;
  /** The local replica; undefined on a coordinator-only node. */
  readonly replica: PeerHandler | undefined;
  readonly running: Pick<RunningOperations, "drainedRemovals">;
}

type OnMissed = (peer: NodeId, key: RecordKey) => void;

/** Gives a coordinator access to the replicas on all members, including the local one. */
export class MemberReplicas implements Replicas {
  readonly self: NodeId;
  readonly #modules: MemberReplicasModules;
  readonly #remotes = new Map<NodeId, RemoteReplica>();
  #onMissed: OnMissed = () => {};

  constructor(self: NodeId, modules: MemberReplicasModules) {
    this.self = self;
    this.#modules = modules;
  }

  /** Calls `onMissed` with the key of each client write that a peer has missed. */
  watch(onMissed: OnMissed): void {
    this.#onMissed = onMissed;
  }

  of(node: NodeId): PeerHandler {
    return (node === this.self ? this.#modules.replica : undefined) ?? this.#remote(node);
  }

  /** @param own the local sequencer; undefined on a coordinator-only node */
  sequencers(own: Sequencer | undefined): Sequencers {
    return { of: (node) => (node === this.self ? own : undefined) ?? this.#remote(node) };
  }

  #remote(node: NodeId): RemoteReplica {
    let remote = this.#remotes.get(node);
    if (remote === undefined) {
      const onMissed = (key: RecordKey): void => this.#onMissed(node, key);
      remote = new RemoteReplica(node, { ...this.#modules, onMissed });
      this.#remotes.set(node, remote);
    }
    return remote;
  }

  isConnected(node: NodeId): boolean {
    return node === this.self || this.#modules.membership.isAtLeast(node, "connected");
  }

  isPrompt(node: NodeId): boolean {
    return node === this.self || this.#modules.membership.isAtLeast(node, "prompt");
  }

  canSequence(node: NodeId): boolean {
    return node === this.self || this.#modules.membership.canSequence(node);
  }

  cost(node: NodeId, purpose: Purpose): number {
    const { isInbound, membership } = this.#modules;
    if (node !== this.self) return membership.cost(node, purpose);
    return isInbound() ? 1 : -1;
  }
}
