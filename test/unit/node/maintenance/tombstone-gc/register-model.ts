import type { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";

/** The rules of docs/design/005-tombstone-gc.md for collecting a register. The model can omit any one of them. */
export const RULES = [
  "acceptors reject ballots up to their fence",
  "a register with a promise above the watermark is kept",
  "a pass counts only if it covered every replica",
  "a watermark from the previous release is not used",
  "a first version's timestamp is at least its ballot's",
  "a value that had expired by the watermark is expired by every clock",
  "a resync discards an old value that its sources lack",
  "a source that has only promised lacks the value",
  "a resync adopts the fence of its sources",
] as const;
export type Rule = (typeof RULES)[number];

/** A tombstone has an `expiresAt` of minus infinity. */
interface Version {
  readonly timestamp: number;
  readonly expiresAt: number;
}

interface Proposal {
  readonly ballot: number;
  readonly version: Version | undefined;
  /** Only the checker uses the rest. `parent` is the proposal that the prepare phase found. */
  readonly parent: Proposal | undefined;
  readonly foundLive: boolean;
  readonly votes: Set<number>;
}

interface Acceptor {
  readonly promised: number;
  readonly accepted: Proposal | undefined;
  readonly fence: number;
}

interface Operation {
  readonly ballot: number;
  readonly promises: Map<number, Proposal | undefined>;
  proposal?: Proposal;
}

const NODES = [0, 1, 2];
const MAJORITY = 2;
const STEPS = 60;
const EMPTY: Acceptor = { promised: 0, accepted: undefined, fence: 0 };

/**
 * One CASPaxos register on three acceptors, with messages that are lost or delayed without limit, clocks that are set
 * back, and disks that are wiped or rolled back. It shares no code with the implementation.
 */
export class RegisterModel {
  readonly #rng: SeededRng;
  readonly #omitted: Rule | undefined;
  readonly #acceptors = NODES.map(() => EMPTY);
  readonly #backups = NODES.map(() => EMPTY);
  readonly #operations: Operation[] = [];
  /** Versions that a majority has collected, so that a read has found the key absent. */
  readonly #collected = new Set<Version>();
  #now = 1;
  #watermark = 0;
  /** The highest fence of the previous release; undefined until the upgrade. */
  #upgradedAt: number | undefined;
  #violation: string | undefined;

  constructor(rng: SeededRng, omitted?: Rule) {
    this.#rng = rng;
    this.#omitted = omitted;
  }

  /** @returns the first violation of safety, if any */
  run(): string | undefined {
    const actions = [
      () => this.#deliver(this.#begin(), this.#randomNodes()),
      () => this.#deliver(this.#begin(), this.#randomNodes()),
      () =>
        this.#deliver(this.#pick(this.#operations.slice(-6)) ?? this.#begin(), this.#randomNodes()),
      () => this.#antiEntropyPass(),
      () => this.#randomNodes().forEach((node) => this.#sweep(node)),
      () => this.#randomNodes().forEach((node) => (this.#backups[node] = this.#acceptor(node))),
      () => this.#resync(this.#randomInt(NODES.length)),
    ];
    const upgradeStep = this.#randomInt(2) * this.#randomInt(STEPS);
    for (let step = 0; step < STEPS; step++, this.#now++) {
      if (step === upgradeStep) this.#upgradedAt = this.#highestFence();
      this.#pick(actions)?.();
    }
    return this.#violation ?? this.#checkDecided();
  }

  #begin(): Operation {
    // The fraction stands for the actor, and makes the ballot unique.
    const operation = { ballot: this.#now + this.#operations.length / 1_000, promises: new Map() };
    this.#operations.push(operation);
    return operation;
  }

  /** Delivers the operation's prepare requests to these nodes, and then some or all of its accept requests. */
  #deliver(operation: Operation, nodes: readonly number[], isRepair = false): void {
    const { ballot, promises } = operation;
    for (const node of operation.proposal === undefined ? nodes : []) {
      if (!this.#admits(node, ballot) || promises.has(node)) continue;
      promises.set(node, this.#acceptor(node).accepted);
      this.#update(node, { promised: ballot });
    }
    if (promises.size < MAJORITY) return;
    const proposal = (operation.proposal ??= this.#propose(operation, isRepair));
    const wasDecided = proposal.votes.size >= MAJORITY;
    for (const node of isRepair ? nodes : this.#randomNodes()) {
      if (!this.#admits(node, ballot)) continue;
      this.#update(node, { promised: ballot, accepted: proposal });
      proposal.votes.add(node);
    }
    if (wasDecided || proposal.votes.size < MAJORITY) return;
    const found = proposal.parent?.version;
    if (proposal.foundLive && found && this.#collected.has(found))
      this.#violation ??= "a collected value is live again";
  }

  #admits(node: number, ballot: number): boolean {
    const { promised, fence } = this.#acceptor(node);
    const isFenced = this.#applies("acceptors reject ballots up to their fence") && ballot <= fence;
    return ballot >= promised && !isFenced;
  }

  #propose({ ballot, promises }: Operation, isRepair: boolean): Proposal {
    const parent = newest([...promises.values()]);
    const found = parent?.version;
    const clock = this.#randomInt(4) === 0 ? this.#randomInt(this.#now) : this.#now;
    const isExpired =
      this.#applies("a value that had expired by the watermark is expired by every clock") &&
      isDead(found, this.#watermark);
    const foundLive = found !== undefined && found.expiresAt > clock && !isExpired;
    const least = this.#applies("a first version's timestamp is at least its ballot's")
      ? ballot
      : 0;
    const timestamp = Math.max(clock, found === undefined ? least : found.timestamp + 0.0001);
    const unchanged = found && !foundLive ? { ...found, expiresAt: -Infinity } : found;
    const written = [-Infinity, clock + 2, Infinity].map((expiresAt) => ({ timestamp, expiresAt }));
    const version = isRepair ? unchanged : this.#pick([unchanged, ...written]);
    return { ballot, version, parent, foundLive, votes: new Set() };
  }

  /** Raises all fences, compares the replicas, repairs them if they differ, and raises the watermark. */
  #antiEntropyPass(): void {
    const fence = Math.max(this.#highestFence(), this.#now - 1 - this.#randomInt(3));
    for (const node of NODES) this.#update(node, { fence });
    const isStrict = this.#applies("a pass counts only if it covered every replica");
    const nodes = isStrict ? NODES : this.#randomNodes();
    const stored = nodes.map((node) => this.#acceptor(node)).filter(({ promised }) => promised > 0);
    const [first] = stored;
    const areReplicasEqual =
      first === undefined ||
      (stored.every((it) => it.promised === first.promised && it.accepted === first.accepted) &&
        (stored.length === nodes.length || this.#isCollectable(first)));
    if (!areReplicasEqual) {
      const repair = this.#begin();
      this.#deliver(repair, nodes, true);
      if (isStrict && repair.proposal?.votes.size !== NODES.length) return;
    }
    this.#watermark = fence;
  }

  #sweep(node: number): void {
    const { accepted } = this.#acceptor(node);
    if (!this.#isCollectable(this.#acceptor(node))) return;
    this.#update(node, { promised: 0, accepted: undefined });
    const empty = this.#acceptors.filter((it) => it.accepted === undefined);
    if (accepted?.version && empty.length >= MAJORITY) this.#collected.add(accepted.version);
  }

  #isCollectable({ promised, accepted }: Acceptor): boolean {
    if (this.#upgradedAt === undefined) return false;
    const isInherited = this.#watermark <= this.#upgradedAt;
    if (this.#applies("a watermark from the previous release is not used") && isInherited)
      return false;
    const isRecent = promised > this.#watermark;
    if (this.#applies("a register with a promise above the watermark is kept") && isRecent)
      return false;
    return isDead(accepted?.version, this.#watermark);
  }

  /** The node restarts on an empty or an older disk, and copies from both others. */
  #resync(node: number): void {
    const disk = this.#pick([EMPTY, this.#backups[node]]) ?? EMPTY;
    const sources = NODES.filter((other) => other !== node).map((other) => this.#acceptor(other));
    const all = [disk, ...sources];
    const accepted = newest(all.map((it) => it.accepted));
    const lacks = (source: Acceptor): boolean =>
      source.promised === 0 ||
      (this.#applies("a source that has only promised lacks the value") &&
        source.accepted !== accepted &&
        isDead(source.accepted?.version, this.#watermark));
    const isDiscarded =
      this.#applies("a resync discards an old value that its sources lack") &&
      (accepted?.ballot ?? 0) <= this.#watermark &&
      sources.every(lacks);
    const adoptsFence = this.#applies("a resync adopts the fence of its sources");
    this.#acceptors[node] = {
      promised: Math.max(...all.map(({ promised }) => promised)),
      accepted: isDiscarded ? undefined : accepted,
      fence: adoptsFence ? this.#highestFence() : disk.fence,
    };
    // A resync waits until the operations that counted on the lost disk have ended.
    for (const operation of this.#operations) {
      if (operation.proposal === undefined) operation.promises.delete(node);
      else if (operation.proposal.votes.size < MAJORITY) operation.proposal.votes.delete(node);
    }
  }

  /** In ballot order, each decided proposal must build on the one before, and timestamps must not decrease. */
  #checkDecided(): string | undefined {
    const proposals = this.#operations.flatMap(({ proposal }) => proposal ?? []);
    const decided = proposals.filter(({ votes }) => votes.size >= MAJORITY);
    let timestamp = 0;
    for (const [at, proposal] of decided.entries()) {
      const before = decided[at - 1];
      const ancestry = ancestryOf(proposal);
      const start = ancestry.at(-1)?.ballot ?? 0;
      // Starting from nothing is the same as building on a tombstone, or on a value that has expired.
      const hasEnded = (it: Proposal): boolean =>
        it.ballot < start &&
        isDead(it.version, start) &&
        ancestryOf(it).some((one) => one === before);
      if (before !== undefined && !ancestry.includes(before) && !proposals.some(hasEnded))
        return "the register forked";
      if ((proposal.version?.timestamp ?? timestamp) < timestamp) return "a timestamp decreased";
      timestamp = proposal.version?.timestamp ?? timestamp;
    }
    return undefined;
  }

  /** The previous release has neither of the two rules that make a watermark valid for registers. */
  #applies(rule: Rule): boolean {
    const isNew = rule === RULES[0] || rule === RULES[2];
    return rule !== this.#omitted && !(isNew && this.#upgradedAt === undefined);
  }

  #highestFence(): number {
    return Math.max(...this.#acceptors.map(({ fence }) => fence));
  }

  #acceptor(node: number): Acceptor {
    return this.#acceptors[node] ?? EMPTY;
  }

  #update(node: number, change: Partial<Acceptor>): void {
    this.#acceptors[node] = { ...this.#acceptor(node), ...change };
  }

  #randomNodes(): readonly number[] {
    return NODES.filter(() => this.#randomInt(3) > 0);
  }

  #pick<T>(choices: readonly T[]): T | undefined {
    return choices[this.#randomInt(choices.length)];
  }

  #randomInt(limit: number): number {
    return Math.floor(this.#rng.fraction() * limit);
  }
}

function isDead(version: Version | undefined, watermark: number): boolean {
  return version === undefined || Math.max(version.timestamp, version.expiresAt) <= watermark;
}

function newest(proposals: readonly (Proposal | undefined)[]): Proposal | undefined {
  return proposals.reduce((a, b) => ((b?.ballot ?? 0) > (a?.ballot ?? 0) ? b : a), undefined);
}

/** The proposal and its ancestors, newest first. */
function ancestryOf(proposal: Proposal | undefined): readonly Proposal[] {
  return proposal === undefined ? [] : [proposal, ...ancestryOf(proposal.parent)];
}
