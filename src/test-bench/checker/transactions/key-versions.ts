import { addEdge, type Vertex } from "./dependency-graph.ts";
import { listed } from "./outcomes.ts";
import type { Report, Step, Write } from "../transaction.ts";

/** A write that certainly took effect. The key's initial absence has none of the optional fields. */
export interface Version {
  readonly timestamp: number;
  readonly writer?: Vertex;
  readonly step?: Step;
  /** The transactions that returned its value. */
  readonly readers: { readonly reader: Vertex; readonly value: string }[];
  /** The range of its value as a counter. */
  low: number;
  high: number;
}

/** A write of unknown outcome that no read has returned, and the times between which it may have taken effect. */
interface UnseenWrite {
  readonly step: Step;
  readonly earliest: number;
  readonly latest: number;
}

/** What a key may have held from one version until the next. */
export interface Possible {
  readonly mayBeAbsent: boolean;
  /** An unseen write may have stored a value. */
  readonly mayBeUnseen: boolean;
  /** The range of its value as a counter, in which absence is 0. */
  readonly low: number;
  readonly high: number;
}

/** The known versions of one key, in the order of their timestamps. */
export class KeyVersions {
  readonly key: string;
  readonly versions: Version[] = [{ timestamp: -Infinity, readers: [], low: 0, high: 0 }];
  readonly unseen: UnseenWrite[] = [];

  constructor(key: string) {
    this.key = key;
  }

  add(writer: Vertex, step: Step, timestamp: number): void {
    this.versions.push({ timestamp, writer, step, readers: [], low: 0, high: 0 });
  }

  link(report: Report): void {
    const { key, versions } = this;
    versions.sort((a, b) => a.timestamp - b.timestamp);
    for (const [i, { writer, timestamp }] of versions.entries()) {
      addEdge({ from: versions[i - 1]?.writer, to: writer, key, reason: "ww" });
      if (versions[i - 1]?.timestamp === timestamp)
        this.report("Two writes have one timestamp", [versions[i - 1]?.writer, writer], report);
    }
  }

  /** The position of the last version that passes a test, which the versions must pass up to some position. */
  lastWhere(test: (version: Version) => boolean): number {
    let [low, high] = [0, this.versions.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      const version = this.versions[middle];
      if (version !== undefined && test(version)) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** What `observer` may have found after the version at `position`, if it came before the next one. */
  possibleAt(position: number, observer: Vertex): Possible {
    const [version, next] = [this.versions[position], this.versions[position + 1]];
    let { low = 0, high = 0 } = version ?? {};
    let [mayBeAbsent, mayBeUnseen, down, up] = [!hasValue(version), false, 0, 0];
    const from = version?.writer?.earliest ?? -Infinity;
    const until = Math.min(observer.latest, next?.writer?.latest ?? Infinity);
    const isSealed = next !== undefined && next.step?.check === version?.timestamp;
    for (const { step, earliest, latest } of isSealed ? [] : this.unseen) {
      if (step.write === undefined || earliest > until || latest < from) continue;
      if (step.write.kind === "delete") mayBeAbsent = true;
      else mayBeUnseen = true;
      if (step.write.kind === "increment") {
        down += Math.min(0, step.write.delta);
        up += Math.max(0, step.write.delta);
      } else {
        const range = rangeAfter(step.write, { low, high });
        [low, high] = [Math.min(low, range.low), Math.max(high, range.high)];
      }
    }
    return { mayBeAbsent, mayBeUnseen, low: low + down, high: high + up };
  }

  /** Computes the value of each version from the one before, and compares it with what clients were told. */
  checkValues(report: Report): void {
    let lastKnown: Vertex | undefined;
    for (const [i, version] of this.versions.entries()) {
      const { writer, step, readers } = version;
      const write = step?.write;
      if (writer === undefined || write === undefined) continue;
      const isFresh = step?.check === "absent" || write.kind !== "increment";
      if (isFresh) lastKnown = undefined;
      const before = isFresh ? { low: 0, high: 0 } : this.possibleAt(i - 1, writer);
      Object.assign(version, rangeAfter(write, before));
      if (version.low > version.high) {
        this.report("An increment crossed its bound", [lastKnown, writer], report);
        Object.assign(version, ANY);
      }
      const result = write.kind === "increment" ? write.result : undefined;
      const own = result === undefined ? [] : [{ reader: writer, value: String(result) }];
      for (const { reader, value } of [...own, ...readers]) {
        const { low, high } = version;
        const range = rangeOf(value);
        const isRight =
          write.kind === "put"
            ? value === write.value
            : range !== ANY && low <= range.low && range.low <= high;
        const sum = low === high ? `${low}` : `between ${low} and ${high}`;
        const problem = `The writes make the value ${write.kind === "put" ? JSON.stringify(write.value) : sum}`;
        if (!isRight) this.report(problem, [lastKnown, writer, reader], report);
        Object.assign(version, range);
        lastKnown = reader;
      }
    }
  }

  report(problem: string, vertices: readonly (Vertex | undefined)[], report: Report): void {
    const proof = [...new Set(vertices)].flatMap((it) => it?.transaction ?? []);
    report(this.key, proof, `${problem}: ${listed(proof, this.key)}.`);
  }
}

export function hasValue(version: Version | undefined): boolean {
  return version?.step?.write !== undefined && version.step.write.kind !== "delete";
}

type Range = Pick<Possible, "low" | "high">;

/** Also the range of text that is no counter, so that an increment of it may fail. */
const ANY: Range = { low: -Infinity, high: Infinity };

function rangeAfter(write: Write, { low, high }: Range): Range {
  if (write.kind === "delete") return { low: 0, high: 0 };
  if (write.kind === "put") return rangeOf(write.value);
  const { delta, min = -Infinity, max = Infinity } = write;
  return { low: Math.max(min, low + delta), high: Math.min(max, high + delta) };
}

function rangeOf(value: string): Range {
  const number = Number(value);
  return Number.isSafeInteger(number) && String(number) === value
    ? { low: number, high: number }
    : ANY;
}
