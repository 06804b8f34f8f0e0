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

const RULES = {
  fence: "a retry checks for other attempts after its write, even if it saw none before",
  requery: "an attempt queries again if the responses disagree",
} as const;
export const LWW_RULES = {
  ...RULES,
  floor: "a query reports the top of the list",
} as const;
export const SIBLINGS_RULES = {
  ...RULES,
  restart: "a replica that has restarted cannot rule out other attempts",
  dot: "a mark names the actor as well as the timestamp",
  writeBack: "a blind write first writes back what the responses disagree about",
} as const;

interface Version extends Entry {
  readonly actor: Node;
  /** The versions that it supersedes in a `siblings` bucket, where every write of the model is blind. */
  readonly context: readonly Version[];
}

/** Superseded versions stay in the model's records, so that a merge is a union. */
interface KeyRecord {
  readonly versions: readonly Version[];
  readonly list: readonly Entry[];
}

interface Response {
  readonly record: KeyRecord;
  readonly known: Version | undefined;
  readonly newest: number;
  /** The highest registration of another attempt of the write, or 0. */
  readonly rival: number;
  readonly mayHaveForgotten: boolean;
}

const UNDONE = "an attempt undoes a write that began after the acknowledgement";
const EMPTY: KeyRecord = { versions: [], list: [] };

/** What `lww` and `siblings` buckets share: the query phase, the registrations and the check for other attempts. */
abstract class QuorumModel extends Model {
  protected readonly records: [KeyRecord, KeyRecord, KeyRecord] = [EMPTY, EMPTY, EMPTY];
  protected readonly versions: Version[] = [];
  readonly #registrations = NODES.map(() => new Map<Attempt, number>());
  readonly #restartedAt = [0, 0, 0];
  /** Clocks are arbitrary, except that a restart outlasts the lead of the timestamps that it forgets. */
  #clockMin = 1;

  /** Whether the attempt may write what it derived from these responses without querying again. */
  protected abstract isFixed(responses: readonly Response[], proposed: number): boolean;
  protected abstract beforeRequery(responses: readonly Response[]): Task;
  /** Makes the other attempts lose, given the responses of W replicas that have the write. */
  protected abstract fence(version: Version, witnesses: readonly Response[]): Task;

  protected *coordinate(attempt: Attempt): Task<boolean> {
    const { write, node: actor } = attempt;
    const proposed = this.#clockMin + this.pick([0, 0, this.now, this.rng.below(999)]);
    const first = yield* this.round((node) => this.#query(node, attempt, proposed));
    if (first === undefined) return false;
    const timestamp = Math.max(proposed, ...first.map(({ newest }) => newest + 1));
    let last: readonly Response[] | undefined = first;
    if (this.applies(RULES.requery) && !first.some(isWitness) && !this.isFixed(first, proposed)) {
      yield* this.beforeRequery(first);
      last = yield* this.round((node) => this.#query(node, attempt, timestamp));
    }
    if (last === undefined) return false;
    const witness = last.find(isWitness);
    const context = [...new Set(first.flatMap(({ record }) => seenIn(record)))];
    const version = witness?.known ?? { write, timestamp, actor, context };
    if (witness === undefined) this.versions.push(version);
    const base = witness?.record ?? this.records[actor];
    yield* this.replicate(merge(base, { versions: [version], list: [version] }));
    if (!this.applies(RULES.fence) && !last.some(({ rival }) => rival > 0)) return true;
    const witnesses = yield* this.round((node) => [this.#read(node, attempt)].find(isWitness));
    if (witnesses !== undefined) yield* this.fence(version, witnesses);
    return witnesses !== undefined;
  }

  protected *replicate(record: KeyRecord): Task {
    yield* this.round((node) => {
      const merged = merge(this.records[node], record);
      for (const entry of this.applies(COMMON_RULES.history) ? merged.list.slice(LIST_MAX) : [])
        this.histories[node].entries.push({ ...entry, at: this.now, isCertain: true });
      return (this.records[node] = { ...merged, list: merged.list.slice(0, LIST_MAX) });
    });
  }

  protected restart(node: Node): void {
    this.#clockMin = Math.max(this.#clockMin, ...(this.#registrations[node]?.values() ?? [])) + 1;
    this.#registrations[node]?.clear();
    this.#restartedAt[node] = this.now;
  }

  #query(node: Node, attempt: Attempt, proposed: number): Response | undefined {
    const response = this.#read(node, attempt);
    if (isWitness(response)) return response;
    const registrations = this.#registrations[node];
    const earlier = registrations?.get(attempt) ?? 0;
    registrations?.set(attempt, Math.max(proposed, response.newest + 1, earlier));
    return this.knowsEnough(node, attempt) ? response : undefined;
  }

  #read(node: Node, attempt: Attempt): Response {
    const record = this.records[node];
    const isOwn = ({ write }: Entry): boolean => write === attempt.write;
    const isKnown = record.list.some(isOwn) || this.histories[node].entries.some(isOwn);
    const known = isKnown ? record.versions.findLast(isOwn) : undefined;
    const rivals = [...(this.#registrations[node] ?? [])].filter(
      ([other]) => other !== attempt && other.write === attempt.write,
    );
    const rival = Math.max(0, ...rivals.map(([, timestamp]) => timestamp));
    const entries = [...record.versions, ...(this.applies(LWW_RULES.floor) ? record.list : [])];
    const newest = Math.max(rival, ...entries.map(({ timestamp }) => timestamp));
    const mayHaveForgotten = (this.#restartedAt[node] ?? 0) >= attempt.write.startedAt;
    return { record, known, newest, rival, mayHaveForgotten };
  }
}

export class LwwModel extends QuorumModel {
  protected isFixed(responses: readonly Response[], proposed: number): boolean {
    const newest = new Set(responses.map((it) => it.newest));
    return newest.size === 1 || Math.max(...newest) < proposed;
  }

  protected *beforeRequery(): Task {}

  protected *fence(version: Version, witnesses: readonly Response[]): Task {
    const timestamp = Math.max(...witnesses.map(({ rival }) => rival));
    if (timestamp <= version.timestamp) return;
    yield* this.replicate({ versions: [version], list: [{ write: version.write, timestamp }] });
  }

  protected check(): string | undefined {
    const undoesWrite = (old: Version): boolean =>
      this.versions.some((next) => follows(next, old) && old.timestamp >= next.timestamp);
    return this.versions.some(undoesWrite) ? UNDONE : undefined;
  }
}

export class SiblingsModel extends QuorumModel {
  readonly #marks: Version[] = [];

  protected isFixed(responses: readonly Response[]): boolean {
    const seen = responses.map(({ record }) => new Set(seenIn(record)));
    return seen.every(({ size }) => size === new Set(seen.flatMap((it) => [...it])).size);
  }

  protected *beforeRequery(responses: readonly Response[]): Task {
    if (!this.applies(SIBLINGS_RULES.writeBack)) return;
    yield* this.replicate(responses.map(({ record }) => record).reduce(merge));
  }

  protected *fence(version: Version, witnesses: readonly Response[]): Task {
    const doubts = this.applies(SIBLINGS_RULES.restart);
    if (!witnesses.some((it) => it.rival > 0 || (doubts && it.mayHaveForgotten))) return;
    this.#marks.push(version);
    yield* this.replicate({ ...EMPTY, versions: [version] });
  }

  /** Looks at the merge of everything that was sent. */
  protected check(): string | undefined {
    const { versions } = this;
    const superseded = new Set(versions.flatMap(({ context }) => context));
    const siblings = versions.filter((it) => !superseded.has(it));
    const isNamed = (mark: Version, it: Version): boolean =>
      this.applies(SIBLINGS_RULES.dot)
        ? it === mark
        : it.write === mark.write && it.timestamp === mark.timestamp;
    const ended = this.#marks.filter((mark) => !siblings.some((it) => isNamed(mark, it)));
    const live = siblings.filter((it) => !ended.some(({ write }) => write === it.write));
    if (versions.some((old) => old.context.some((next) => follows(next, old)))) return UNDONE;
    if (live.some((old) => versions.some((next) => follows(next, old))))
      return "an overwritten value is back";
    return live.length === 0 && versions.length > 0 ? "all values are lost" : undefined;
  }
}

function follows(next: Version, old: Version): boolean {
  return old.write.ackedAt < next.write.startedAt;
}

function isWitness({ known }: Response): boolean {
  return known !== undefined;
}

function seenIn({ versions }: KeyRecord): readonly Version[] {
  return versions.flatMap((version) => [version, ...version.context]);
}

/** The list of the result is not trimmed yet. */
function merge(a: KeyRecord, b: KeyRecord): KeyRecord {
  return {
    versions: [...new Set([...a.versions, ...b.versions])],
    list: [...new Set([...a.list, ...b.list])].toSorted((x, y) => y.timestamp - x.timestamp),
  };
}
