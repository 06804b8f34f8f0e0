import type { Mode } from "../../src/core/buckets/bucket.ts";

/** Beginning of a value, before what fills it up. */
const COUNT_CHARS = 12;

/** What a write says of the version that it follows, in the words of the TypeScript client. */
export interface Conditions {
  readonly ifAbsent?: true;
  readonly ifMatch?: string | undefined;
  readonly context?: string | undefined;
}

export interface Write {
  readonly conditions: Conditions;
  readonly body: string;
}

/** What a response says of a version. */
export interface Version {
  readonly etag: string | undefined;
  readonly context: string | undefined;
}

/** What a write was answered. */
export interface Acknowledged extends Version {
  /** Whether it took more than one attempt under its write id. */
  readonly isRepeated: boolean;
}

export interface Found extends Version {
  /** Several: siblings. */
  readonly bodies: readonly string[];
}

/** A key that one writer at a time counts up: each value is the number of the write that made it. */
export class CountedKey {
  readonly bucket: string;
  readonly name: string;
  readonly #mode: Mode;
  readonly #valueBytes: number;
  /** Number of the last write that was sent, and of the last one that was acknowledged. */
  #sent = 0;
  #acknowledged = 0;
  #isWriting = false;
  /** Whether a write may have been applied twice, which leaves siblings. */
  #wasRepeated = false;
  /** What the next write has to say of the version that it follows; undefined: a read has to tell first. */
  #conditions: Conditions | undefined;

  constructor(
    { bucket, name }: { readonly bucket: string; readonly name: string },
    { mode, valueBytes }: { readonly mode: Mode; readonly valueBytes: number },
  ) {
    this.bucket = bucket;
    this.name = name;
    this.#mode = mode;
    this.#valueBytes = valueBytes;
    this.#conditions = mode === "strong" ? { ifAbsent: true } : {};
  }

  get acknowledged(): number {
    return this.#acknowledged;
  }

  /** @returns the next write; undefined: one is under way, or it is not known what the last one left. */
  beginWrite(): Write | undefined {
    if (this.#isWriting || this.#conditions === undefined) return undefined;
    this.#isWriting = true;
    this.#sent += 1;
    const conditions = this.#conditions;
    this.#conditions = undefined;
    return {
      conditions,
      body: String(this.#sent).padEnd(COUNT_CHARS).padEnd(this.#valueBytes, "x"),
    };
  }

  /** @param written undefined: there was no acknowledgement. */
  endWrite(written: Acknowledged | undefined): void {
    this.#isWriting = false;
    this.#wasRepeated ||= written?.isRepeated ?? true;
    if (written === undefined) return;
    this.#acknowledged = this.#sent;
    // The response to a second attempt may not know what the first one left: the next read does.
    if (written.isRepeated && this.#mode === "siblings") return;
    this.#conditions = this.#conditionsOf(written);
  }

  /**
   * Judges a read that began when `acknowledged` was the last write that had been acknowledged.
   * @returns what is wrong with it
   */
  judge(acknowledged: number, found: Found | undefined): string | undefined {
    const bodies = found?.bodies ?? [];
    const count = Math.max(0, ...bodies.map((body) => Number(body.slice(0, COUNT_CHARS))));
    if (found !== undefined && !this.#isWriting && count === this.#sent) {
      this.#conditions ??= this.#conditionsOf(found);
    }
    if (!(count >= acknowledged)) return "an acknowledged write is missing";
    if (count > this.#sent) return "nobody wrote what was read";
    if (bodies.length > 1 && !this.#wasRepeated) return "there are siblings of one writer";
    return bodies.some((body) => body.length !== this.#valueBytes)
      ? "the value is not whole"
      : undefined;
  }

  #conditionsOf({ etag, context }: Version): Conditions {
    if (this.#mode === "strong") return { ifMatch: etag };
    return this.#mode === "siblings" ? { context } : {};
  }
}
