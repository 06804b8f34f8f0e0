import {
  COMMON_RULES,
  LIST_MAX,
  Model,
  NODES,
  type Attempt,
  type Entry,
  type Node,
  type Task,
} from "./model.ts";

export const STRONG_RULES = {
  staleList: "an acceptor also looks in its own list, which may be stale",
  settle: "a register that the acceptors disagree about is first accepted unchanged",
  overlap: "an evicted id is certain only if the lists overlap",
  takeover: "a steady proposer answers only for attempts since it took over",
  ownVote: "a proposer is steady only while its own replica accepts each proposal",
} as const;

interface Register {
  readonly ballot: number;
  /** Every write that led to this value, newest first. Only the checker looks past the list. */
  readonly log: readonly Entry[];
}

/** A promised ballot, and when its proposer took over. */
type Steady = Register & { readonly since: number };
type Evidence = "absent" | "uncertain" | "applied";
const EMPTY: Register = { ballot: 0, log: [] };

/** A CASPaxos register with one write per proposal. No two proposals give a write the same timestamp. */
export class StrongModel extends Model {
  readonly #promised: [number, number, number] = [0, 0, 0];
  readonly #accepted: [Register, Register, Register] = [EMPTY, EMPTY, EMPTY];
  readonly #steady = new Map<Node, Steady>();
  readonly #decided: Register[] = [];

  protected *coordinate(attempt: Attempt): Task<boolean> {
    yield;
    const { write, node: self } = attempt;
    const steady = this.#steady.get(self);
    this.#steady.delete(self);
    const isSteady =
      steady !== undefined &&
      (steady.since < attempt.since || !this.applies(STRONG_RULES.takeover)) &&
      this.knowsEnough(self, attempt);
    const prepared = isSteady
      ? { ...steady, evidence: [this.#lookUp(self, attempt)] }
      : yield* this.#prepare(attempt);
    if (prepared === undefined) return false;
    const { ballot, log, evidence, since } = prepared;
    const isKnown = listOf(log).some((it) => it.write === write) || evidence.includes("applied");
    if (!isKnown && evidence.includes("uncertain")) return false;
    const next = isKnown ? log : [{ write, timestamp: ballot }, ...log];
    if (!(yield* this.#decide({ ballot, log: next }))) return false;
    if (this.#accepted[self].ballot === ballot || !this.applies(STRONG_RULES.ownVote))
      this.#steady.set(self, { ballot: ballot + 1, log: next, since });
    return true;
  }

  protected restart(node: Node): void {
    this.#steady.delete(node);
  }

  protected check(): string | undefined {
    const { log } = newest(this.#decided);
    const applied = new Set(log.map(({ write }) => write));
    if (applied.size < log.length) return "a write was applied twice";
    const isLost = this.writes.some((it) => it.ackedAt < Infinity && !applied.has(it));
    return isLost ? "an acknowledged write was not applied" : undefined;
  }

  *#prepare(attempt: Attempt): Task<(Steady & { evidence: Evidence[] }) | undefined> {
    // The gap leaves room for the ballots that accepting promises.
    const ballot = this.now * 100;
    const promises = yield* this.round((node) => {
      if (ballot <= this.#promised[node]) return undefined;
      this.#promised[node] = ballot;
      const promise = { ...this.#accepted[node], evidence: this.#lookUp(node, attempt) };
      return promise.evidence !== "absent" || this.knowsEnough(node, attempt) ? promise : undefined;
    });
    if (promises === undefined) return undefined;
    const found = newest(promises);
    const { log } = found;
    const prepared = { ballot, log, since: this.now, evidence: promises.map((it) => it.evidence) };
    const agree = promises.every((it) => it.ballot === found.ballot);
    if (agree || log.length < LIST_MAX || !this.applies(STRONG_RULES.settle)) return prepared;
    return (yield* this.#decide({ ballot, log })) ? { ...prepared, ballot: ballot + 1 } : undefined;
  }

  *#decide(register: Register): Task<boolean> {
    let votes = 0;
    const responses = yield* this.round((node) => {
      if (register.ballot < this.#promised[node]) return undefined;
      const [old, list] = [listOf(this.#accepted[node].log), listOf(register.log)];
      const isCertain = old.some((it) => list.includes(it)) || !this.applies(STRONG_RULES.overlap);
      const oldest = list[LIST_MAX - 1]?.timestamp ?? 0;
      for (const entry of this.applies(COMMON_RULES.history) ? old : []) {
        if (entry.timestamp < oldest)
          this.histories[node].entries.push({ ...entry, at: this.now, isCertain });
      }
      this.#promised[node] = register.ballot + 1;
      this.#accepted[node] = register;
      if (++votes > NODES.length / 2) this.#decided.push(register);
      return true;
    });
    return responses !== undefined;
  }

  #lookUp(node: Node, { write }: Attempt): Evidence {
    const evicted = this.histories[node].entries.filter((it) => it.write === write);
    if (evicted.some(({ isCertain }) => isCertain)) return "applied";
    const list = this.applies(STRONG_RULES.staleList) ? listOf(this.#accepted[node].log) : [];
    return evicted.length > 0 || list.some((it) => it.write === write) ? "uncertain" : "absent";
  }
}

function listOf(log: readonly Entry[]): readonly Entry[] {
  return log.slice(0, LIST_MAX);
}

function newest(registers: readonly Register[]): Register {
  return registers.reduce((a, b) => (b.ballot > a.ballot ? b : a), EMPTY);
}
