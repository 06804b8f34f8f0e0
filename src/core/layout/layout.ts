import { assert } from "../assert.ts";
import { utf8 } from "../encoding/bytes.ts";
import type { Address } from "../address.ts";
import { hash32 } from "../encoding/hash.ts";
import type { NodeId, Zone } from "../ids.ts";
import { PARTITION_COUNT } from "../partition.ts";
import { byId, keptOrders, NOTHING_KEPT, PreferenceLists } from "./preference-lists.ts";
import type { KeptOrders } from "./preference-lists.ts";
import { movingReplicaSet, replicaSet } from "./replica-set.ts";
import type { Bucket, ReplicaSet } from "./replica-set.ts";

export interface Member {
  readonly id: NodeId;
  readonly zone: Zone | undefined;
  /** Its share of the keys, compared with the others'; undefined: 1. */
  readonly weight?: number | undefined;
  /** Where the member's peer port is reached. */
  readonly address: Address;
}

/** Identity of a layout: two layouts with the same number and different hashes must never meet. */
export interface Epoch {
  readonly number: number;
  /** 32-bit hash of members and placement. */
  readonly hash: number;
}

/** The hash as the API shows it. */
export function epochHashText({ hash }: Epoch): string {
  return hash.toString(16).padStart(8, "0");
}

export const FIRST_EPOCH_NUMBER = 1;

/**
 * How far a change of the members has come. `planned`: a joining member is connected, and nothing has changed
 * for keys. `moving`: keys belong to both their former and their next replicas, while the next ones copy them.
 */
export type TransferStage = "planned" | "moving";

/** A change of the members, of their places or of N that is under way. */
export interface Transfer {
  readonly stage: TransferStage;
  /** All members after the change. */
  readonly to: readonly Member[];
  /** Those of the leaving members that an operator took for dead: nobody waits for them or listens to them. */
  readonly dead?: readonly NodeId[] | undefined;
  /** See {@link keptOrders}. */
  readonly kept?: KeptOrders | undefined;
}

interface LayoutParts {
  readonly number: number;
  readonly members: readonly Member[];
  readonly kept?: KeptOrders | undefined;
  readonly transfer?: Transfer | undefined;
}

/** Which nodes hold which partition, in order of preference. Immutable. */
export class Layout {
  readonly epoch: Epoch;
  /** In the order of their ids. During a transfer, members that join or leave are included. */
  readonly members: readonly Member[];
  readonly transfer: Transfer | undefined;
  /** Partitions that the last transfer left where they were. */
  readonly kept: KeptOrders;
  readonly partitionCount = PARTITION_COUNT;
  readonly #full: PreferenceLists;
  readonly #next: PreferenceLists | undefined;
  readonly #unions = new Map<number, readonly (readonly NodeId[])[]>();
  /** Buckets that are alike share one object. */
  readonly #sets = new WeakMap<Bucket, (ReplicaSet | undefined)[]>();
  /** A node asks for its own with every heartbeat. */
  #others: { readonly of: NodeId; readonly ids: readonly NodeId[] } | undefined;

  /** The same for every permutation of `members`, so every node computes the same from its peer list. */
  constructor({ number, members, kept = NOTHING_KEPT, transfer }: LayoutParts) {
    this.kept = kept;
    this.#full = new PreferenceLists(members, kept);
    this.#next = transfer && new PreferenceLists(transfer.to, transfer.kept);
    this.transfer = transfer;
    const joining = transfer?.to.filter(({ id }) => !this.isFullMember(id)) ?? [];
    this.members = byId([...members, ...joining]);
    const identity = [
      `partitions ${PARTITION_COUNT}`,
      ...this.#full.identity,
      ...(transfer === undefined ? [] : [transfer.stage, ...(this.#next?.identity ?? [])]),
    ];
    this.epoch = { number, hash: hash32(utf8(identity.join("\n"))) };
  }

  /**
   * All members except those that are joining. They know every layout, so no change needs an answer from a
   * joining member.
   */
  get fullMembers(): readonly Member[] {
    return this.#full.members;
  }

  /** Whether the node is a full member, or partitions are moving to it. One that was only asked to join is not. */
  isEstablished(id: NodeId): boolean {
    const isMoving = this.transfer?.stage === "moving";
    return isMoving ? this.members.some((member) => member.id === id) : this.isFullMember(id);
  }

  /** The most replicas that a key can have, both now and after the transfer. */
  get replicasMax(): number {
    return Math.min(this.fullMembers.length, this.transfer?.to.length ?? Infinity);
  }

  /**
   * The member that puts changes of the cluster document in order. It has the lowest id among those that were
   * members before any transfer and will be after it, so that no member decides on its own joining or leaving.
   */
  get sequencer(): NodeId {
    const to = this.transfer?.to ?? this.fullMembers;
    const staying = this.fullMembers.find(({ id }) => to.some((member) => member.id === id));
    assert(staying !== undefined, "a transfer changes one member, and one stays");
    return staying.id;
  }

  /** Whether the node was a member before any transfer that is under way. */
  isFullMember(node: NodeId): boolean {
    return this.fullMembers.some(({ id }) => id === node);
  }

  /** All members but this one. */
  others(node: NodeId): readonly NodeId[] {
    if (this.#others?.of !== node) {
      this.#others = {
        of: node,
        ids: this.members.map(({ id }) => id).filter((id) => id !== node),
      };
    }
    return this.#others.ids;
  }

  member(id: NodeId): Member {
    const member = this.members.find((one) => one.id === id);
    assert(member !== undefined, `${id} is a member`);
    return member;
  }

  /**
   * The N replicas of a partition, in order (Dynamo, section 4.3). While the partition moves, the list is
   * longer: first the former replicas, then those that join them. Each quorum has to be larger by the same
   * number, so that it holds a quorum of the former replicas and a quorum of the next ones.
   */
  preferenceList(partition: number, n: number): readonly NodeId[] {
    if (this.transfer?.stage !== "moving") return this.#full.list(partition, n);
    let lists = this.#unions.get(n);
    if (lists === undefined) {
      lists = Array.from({ length: PARTITION_COUNT }, (_, each) => {
        const joining = this.gaining(each, { n });
        return [...this.#full.list(each, n), ...joining];
      });
      this.#unions.set(n, lists);
    }
    const list = lists[partition];
    assert(list !== undefined, "there is such a partition");
    return list;
  }

  /** The replicas of a partition for a bucket, and how many of them make a quorum. */
  replicaSet(partition: number, bucket: Bucket): ReplicaSet {
    let sets = this.#sets.get(bucket);
    if (sets === undefined) this.#sets.set(bucket, (sets = []));
    return (sets[partition] ??= this.#replicaSet(partition, bucket));
  }

  #replicaSet(partition: number, bucket: Bucket): ReplicaSet {
    const { n, r, w, next = { n, r, w } } = bucket;
    const former = { list: this.#full.list(partition, n), n, r, w };
    if (this.#next === undefined || this.transfer?.stage !== "moving") return replicaSet(former);
    const coming = { list: this.#next.list(partition, next.n), ...next };
    return movingReplicaSet(former, coming, (node) => this.isDead(node));
  }

  /** An operator took the member for dead: it is leaving, and does not count any more. */
  isDead(node: NodeId): boolean {
    return this.transfer?.dead?.includes(node) === true;
  }

  /** The replicas that hold, together, everything that was ever acknowledged in the partition, unless they are dead. */
  sources(partition: number, { n }: Pick<Bucket, "n">): readonly NodeId[] {
    return this.present(partition, { n }).filter((node) => !this.isDead(node));
  }

  /**
   * The replicas that have to copy the partition before the transfer can end. Where N falls these are all that stay:
   * what was acknowledged may be on none of them.
   */
  gaining(partition: number, { n, next }: Pick<Bucket, "n" | "next">): readonly NodeId[] {
    if (this.#next === undefined) return [];
    const before = this.present(partition, { n });
    const coming = this.coming(partition, { n, next });
    const isFalling = next !== undefined && next.n < n;
    return isFalling ? coming : coming.filter((node) => !before.includes(node));
  }

  /** What a transfer to these members leaves where it is, because some of them are away. */
  keptFor(to: readonly Member[], change: Parameters<typeof keptOrders>[2]): KeptOrders {
    return keptOrders(this.#full, to, change);
  }

  /** The N replicas of a partition before any transfer that is under way, in order. */
  present(partition: number, { n }: Pick<Bucket, "n">): readonly NodeId[] {
    return this.#full.list(partition, n);
  }

  /** The replicas of a partition once the transfer has ended, in order; without one, the present ones. */
  coming(partition: number, { n, next }: Pick<Bucket, "n" | "next">): readonly NodeId[] {
    return (this.#next ?? this.#full).list(partition, next?.n ?? n);
  }
}

/**
 * Whether a node that goes by the one epoch would not find, or would misplace, what a node in the other has written. Only
 * a node that was away, or suspended, is ever more than one stage behind.
 */
export function isFarFrom(a: Epoch, b: Epoch): boolean {
  return Math.abs(a.number - b.number) > 1;
}

/**
 * Whether nodes in these epochs may count each other's answers. They may if they are one epoch apart, because
 * every quorum of the one meets every quorum of the other; nodes are never further apart. Equal numbers with
 * different hashes come from different peer lists.
 */
export function areCompatible(a: Epoch, b: Epoch): boolean {
  return a.number !== b.number || a.hash === b.hash;
}
