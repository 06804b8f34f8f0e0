import type { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";

export const PARTITION_RULES = {
  list: "the promises list the existing keys",
  once: "a key uses the ballot once",
  resync: "a resync copies the promise",
  stored: "the promise binds stored registers",
  reads: "reads count the promise",
  fence: "the write fence rejects the promised ballot",
  rebalance: "a rebalance ends the promise",
  upgrade: "the upgrade is finalised",
} as const;

export const LOCAL_RULES = {
  promise: "the local promise comes first",
  resync: "no accept is stored after its proposer has lost its disk",
} as const;

type Node = 0 | 1 | 2;
const NODES: readonly Node[] = [0, 1, 2];
const QUORUM = 2;
const STEPS = 24;
const CLOCK_SKEW_TICKS = 5;
/** Exceeds the number of ballots in a run, so that a serial number makes each one unique. */
const BALLOTS_PER_TICK = 100;
const TOMBSTONE_SHARE = 0.3;
/** Each run uses only some of the actions, to reach deep states. */
const ACTION_SHARE = 0.6;

interface Proposal {
  readonly ballot: number;
  /** The value that this one replaces. Only the checker uses it. */
  readonly parent: Proposal | undefined;
  readonly isUnprepared: boolean;
  /** The proposer, if it has promised only locally. */
  readonly owner: Node | undefined;
  readonly votes: Set<Node>;
  isTombstone: boolean;
  /** The proposer counts no more votes, but its messages may still arrive. */
  hasEnded: boolean;
}

class Acceptor {
  promised = 0;
  accepted: Proposal | undefined;
  partitionPromise = 0;
  fence = 0;
  /** Runs a release that ignores `partitionPromise`. */
  isRolledBack = false;
}

function newestOf(acceptors: readonly Acceptor[]): Proposal | undefined {
  let newest: Proposal | undefined;
  for (const { accepted } of acceptors)
    if ((accepted?.ballot ?? 0) > (newest?.ballot ?? 0)) newest = accepted;
  return newest;
}

function buildsOn(proposal: Proposal | undefined, ancestor: Proposal): boolean {
  return proposal !== undefined && (proposal === ancestor || buildsOn(proposal.parent, ancestor));
}

/**
 * One strong key on three acceptors, with skewed clocks and accepts that are lost, repeated or delayed. A prepare
 * phase, a read, a resync, a GC pass and a rebalance are each one step. It shares no code with the implementation.
 */
abstract class Model {
  protected readonly acceptors: [Acceptor, Acceptor, Acceptor] = [
    new Acceptor(),
    new Acceptor(),
    new Acceptor(),
  ];
  readonly #rng: SeededRng;
  readonly #omitted: string | undefined;
  /** What was decided or read. */
  readonly #observed = new Set<Proposal>();
  #inFlight: Proposal[] = [];
  #collected: Proposal | undefined;
  #now = CLOCK_SKEW_TICKS;
  #serial = 0;

  constructor(rng: SeededRng, omitted?: string) {
    this.#rng = rng;
    this.#omitted = omitted;
  }

  /** @returns the first violation of safety, if any */
  run(): string | undefined {
    const writes = [
      ...this.firstWriteActions(),
      () => this.#deliver(this.#prepare(this.someNodes(), this.nextBallot())),
      () => this.#deliver(this.pick(this.#inFlight)),
    ];
    const actions = [
      ...writes,
      ...writes,
      () => this.#read(),
      () => this.#loseDisk(),
      () => this.rebalance(),
      () => this.#collect(),
      () => this.#rollBack(),
    ].filter(() => this.#rng.fraction() < ACTION_SHARE);
    for (let step = 0; step < STEPS; step++, this.#now++) {
      this.pick(actions)?.();
      for (const proposal of this.#observed)
        if (!this.#everyMajorityFinds(proposal))
          return `The value of ballot ${proposal.ballot} can be lost.`;
    }
    return undefined;
  }

  protected abstract firstWriteActions(): readonly (() => void)[];

  protected has(rule: string): boolean {
    return rule !== this.#omitted;
  }

  protected pick<T>(items: readonly T[]): T | undefined {
    return items[this.#rng.below(items.length || 1)];
  }

  protected anyNode(): Node {
    return this.pick(NODES) ?? 0;
  }

  protected someNodes(): readonly Node[] {
    return NODES.filter(() => this.#rng.below(2) === 0);
  }

  protected nextBallot(): number {
    this.#serial += 1;
    return (this.#now - this.#rng.below(CLOCK_SKEW_TICKS)) * BALLOTS_PER_TICK + this.#serial;
  }

  protected admits(acceptor: Acceptor, ballot: number, isUnprepared = false): boolean {
    if (ballot < Math.max(acceptor.promised, this.#partitionBound(acceptor))) return false;
    return ballot > acceptor.fence || (isUnprepared && !this.has(PARTITION_RULES.fence));
  }

  protected writeUnprepared(ballot: number, owner?: Node): void {
    this.#deliver(this.#propose({ ballot, parent: undefined, isUnprepared: true, owner }));
  }

  protected rebalance(): void {
    this.#replace(this.anyNode(), this.acceptors, { copiesPromise: false });
    // Replicas refuse messages that are two epochs old.
    this.#inFlight = [];
  }

  #everyMajorityFinds(proposal: Proposal): boolean {
    return NODES.every((node) =>
      buildsOn(newestOf(this.#allBut(node)) ?? this.#collected, proposal),
    );
  }

  #allBut(node: Node): readonly Acceptor[] {
    return this.acceptors.filter((_, at) => at !== node);
  }

  #partitionBound({ isRolledBack, promised, partitionPromise }: Acceptor): number {
    return isRolledBack || (promised > 0 && !this.has(PARTITION_RULES.stored))
      ? 0
      : partitionPromise;
  }

  #prepare(nodes: readonly Node[], ballot: number): Proposal | undefined {
    const voters = nodes
      .map((node) => this.acceptors[node])
      .filter((it) => this.admits(it, ballot));
    for (const voter of voters) voter.promised = ballot;
    if (voters.length < QUORUM) return undefined;
    return this.#propose({
      ballot,
      parent: newestOf(voters),
      isUnprepared: false,
      owner: undefined,
    });
  }

  #propose({
    ballot,
    parent,
    isUnprepared,
    owner,
  }: Pick<Proposal, "ballot" | "parent" | "isUnprepared" | "owner">): Proposal {
    // Above the fence, finding nothing is the same as finding the collected tombstone.
    const implied = ballot > (this.#collected?.ballot ?? 0) ? this.#collected : undefined;
    const proposal: Proposal = {
      ballot,
      parent: parent ?? implied,
      isUnprepared,
      owner,
      votes: new Set(),
      isTombstone: this.#rng.fraction() < TOMBSTONE_SHARE,
      hasEnded: false,
    };
    this.#inFlight.push(proposal);
    return proposal;
  }

  #deliver(proposal: Proposal | undefined, nodes = this.someNodes()): void {
    if (proposal === undefined) return;
    const { ballot, isUnprepared, owner, votes } = proposal;
    for (const node of nodes) {
      const acceptor = this.acceptors[node];
      // The owner accepts only after a peer has. A peer accepts an unprepared value only if it has none.
      const refuses =
        node === owner ? votes.size === 0 : isUnprepared && acceptor.accepted !== undefined;
      if (refuses || !this.admits(acceptor, ballot, isUnprepared)) continue;
      acceptor.promised = ballot;
      acceptor.accepted = proposal;
      if (proposal.hasEnded) continue;
      votes.add(node);
      if (votes.size >= QUORUM) this.#observed.add(proposal);
    }
  }

  #read(): void {
    const majority = this.#allBut(this.anyNode());
    const found = newestOf(majority);
    if (found === undefined) return;
    const agrees = (it: Acceptor): boolean =>
      it.accepted?.ballot === found.ballot &&
      it.promised === found.ballot &&
      (this.#partitionBound(it) <= found.ballot || !this.has(PARTITION_RULES.reads));
    if (majority.every(agrees)) this.#observed.add(found);
  }

  #loseDisk(): void {
    const node = this.anyNode();
    this.#replace(node, this.#allBut(node), { copiesPromise: this.has(PARTITION_RULES.resync) });
    if (this.has(LOCAL_RULES.resync))
      this.#inFlight = this.#inFlight.filter(({ owner }) => owner !== node);
  }

  #replace(
    node: Node,
    sources: readonly Acceptor[],
    { copiesPromise }: { readonly copiesPromise: boolean },
  ): void {
    const copy = new Acceptor();
    copy.accepted = newestOf(sources);
    copy.promised = Math.max(...sources.map((it) => it.promised));
    copy.fence = Math.max(...sources.map((it) => it.fence));
    if (copiesPromise)
      copy.partitionPromise = Math.max(...sources.map((it) => it.partitionPromise));
    this.acceptors[node] = copy;
    // Copying waits until running operations have ended.
    for (const proposal of this.#inFlight) proposal.hasEnded = true;
  }

  /** Brings a tombstone to all acceptors, raises their fences, and removes it from some. */
  #collect(): void {
    if (newestOf(this.acceptors)?.isTombstone !== true) return;
    this.#now += 1;
    const repair = this.#prepare(NODES, this.#now * BALLOTS_PER_TICK);
    if (repair === undefined) return;
    repair.isTombstone = true;
    this.#deliver(repair, NODES);
    if (repair.votes.size < NODES.length) return;
    this.#collected = repair;
    for (const acceptor of this.acceptors) acceptor.fence = repair.ballot;
    for (const node of this.someNodes()) {
      this.acceptors[node].promised = 0;
      this.acceptors[node].accepted = undefined;
    }
  }

  #rollBack(): void {
    if (!this.has(PARTITION_RULES.upgrade)) this.acceptors[this.anyNode()].isRolledBack = true;
  }
}

/** A majority promises a ballot for the whole partition, which a new key then uses. */
export class PartitionPromiseModel extends Model {
  #grants: { readonly ballot: number; excludesKey: boolean }[] = [];

  protected override firstWriteActions(): readonly (() => void)[] {
    return [() => this.#grant(), () => this.#write()];
  }

  protected override rebalance(): void {
    super.rebalance();
    if (this.has(PARTITION_RULES.rebalance)) this.#grants = [];
  }

  #grant(): void {
    const ballot = this.nextBallot();
    const voters = this.someNodes()
      .map((node) => this.acceptors[node])
      .filter((it) => !it.isRolledBack && ballot > Math.max(it.partitionPromise, it.fence));
    for (const voter of voters) voter.partitionPromise = ballot;
    if (voters.length < QUORUM) return;
    const excludesKey = this.has(PARTITION_RULES.list) && voters.some((it) => it.promised > 0);
    this.#grants.push({ ballot, excludesKey });
  }

  #write(): void {
    const grant = this.pick(this.#grants);
    if (grant === undefined || grant.excludesKey) return;
    grant.excludesKey = this.has(PARTITION_RULES.once);
    this.writeUnprepared(grant.ballot);
  }
}

/** The proposer promises locally, and a peer without the key promises and accepts in one step. */
export class LocalPromiseModel extends Model {
  protected override firstWriteActions(): readonly (() => void)[] {
    return [() => this.#write()];
  }

  #write(): void {
    const owner = this.anyNode();
    const acceptor = this.acceptors[owner];
    const ballot = this.nextBallot();
    if (acceptor.promised > 0 || !this.admits(acceptor, ballot)) return;
    if (this.has(LOCAL_RULES.promise)) acceptor.promised = ballot;
    this.writeUnprepared(ballot, owner);
  }
}
