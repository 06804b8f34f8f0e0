import type { NodeId } from "../../../core/ids.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { Sequencer, Sequencers } from "../../../ports/sequencer.ts";
import type { PeerHandler } from "../../../ports/peer-handler.ts";
import type { Purpose, Replicas } from "../../../ports/replicas.ts";
import { RemoteReplica, type RemoteReplicaModules } from "./remote-replica.ts";

interface MemberReplicasModules extends RemoteReplicaModules {
  /** This node still has inbound transfers, so other replicas are queried first. */
  readonly isInbound: () => boolean;
  /** The local replica; undefined on a coordinator-only node. */
  readonly replica: PeerHandler | undefined;
}

type OnMissed = (peer: NodeId, key: RecordKey) => void;

/**
 * Gives a coordinator access to the replicas on all members: the local one directly, and each other one through a
 * `RemoteReplica`. It also says which of them are worth asking, from what `Membership` knows.
 */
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

  /** @param local this member's sequencer; undefined on a coordinator-only node */
  sequencers(local: Sequencer | undefined): Sequencers {
    return { of: (node) => (node === this.self ? local : undefined) ?? this.#remote(node) };
  }

  #remote(node: NodeId): RemoteReplica {
    let remote = this.#remotes.get(node);
    if (remote === undefined) {
      const onMissed = (key: RecordKey): void => this.#onMissed(node, key);
      remote = new RemoteReplica(node, this.#modules, onMissed);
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

  isCongested(node: NodeId): boolean {
    return this.#modules.membership.isCongested(node);
  }

  isDistant(node: NodeId): boolean {
    return this.#modules.membership.isDistant(node);
  }

  whileSuspect(node: NodeId, onCheck: () => void): () => void {
    return this.#modules.membership.whileSuspect(node, onCheck);
  }

  wasSilentSince(node: NodeId, since: Instant): boolean {
    return this.#modules.membership.wasSilentSince(node, since);
  }

  stalledMsSince(since: Instant): number {
    return this.#modules.membership.stalledMsSince(since);
  }

  witnessesSilence(witness: NodeId, suspect: NodeId): boolean {
    return this.#modules.membership.witnessesSilence(witness, suspect);
  }

  canSequence(node: NodeId): boolean {
    return node === this.self || this.#modules.membership.canSequence(node);
  }

  /** The replica with the lowest cost is queried first. */
  cost(node: NodeId, purpose: Purpose): number {
    const { isInbound, membership } = this.#modules;
    if (node !== this.self) return membership.cost(node, purpose);
    // On the scale of `PeerRanking`, where a healthy peer costs 0. So the local replica comes first, unless it is still
    // copying partitions and may need a read repair.
    return isInbound() ? 1 : -1;
  }
}
