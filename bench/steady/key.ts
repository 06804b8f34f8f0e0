import type { Mode } from "../../src/core/buckets/bucket.ts";
import { randomText } from "../load/values.ts";

/** The length of the counter at the start of a value, before the padding. */
const COUNT_CHARS = 12;

/** The options of the TypeScript client that tie a write to the preceding version. */
export interface Conditions {
  readonly ifAbsent?: true;
  readonly ifMatch?: string | undefined;
  readonly context?: string | undefined;
}

export interface Write {
  readonly conditions: Conditions;
  readonly body: string;
}

/** What a response reports about a version. */
export interface Version {
  readonly etag: string | undefined;
  readonly context: string | undefined;
}

/** The response to a write. */
export interface Acknowledged extends Version {
  /** Whether it took more than one attempt under its write id. */
  readonly isRepeated: boolean;
}

export interface Found extends Version {
  /** Several: siblings. */
  readonly bodies: readonly string[];
}

/** A key that one writer at a time increments: each value is the sequence number of its write. */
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
  /** The conditions for the next write; undefined if a read must come first. */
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

  /**
   * @returns the next write, or undefined if one is in flight or the result of the last one is
   * unknown.
   */
  beginWrite(): Write | undefined {
    if (this.#isWriting || this.#conditions === undefined) return undefined;
    this.#isWriting = true;
    this.#sent += 1;
    const conditions = this.#conditions;
    this.#conditions = undefined;
    return {
      conditions,
      body: String(this.#sent)
        .padEnd(COUNT_CHARS)
        .padEnd(this.#valueBytes, randomText(this.#valueBytes)),
    };
  }

  /** @param written undefined: there was no acknowledgement. */
  endWrite(written: Acknowledged | undefined): void {
    this.#isWriting = false;
    this.#wasRepeated ||= written?.isRepeated ?? true;
    if (written === undefined) return;
    this.#acknowledged = this.#sent;
    // The response to a retry may not reflect what the first attempt left; the next read does.
    if (written.isRepeated && this.#mode === "siblings") return;
    this.#conditions = this.#conditionsOf(written);
  }

  /**
   * Checks a read that began when `acknowledged` was the last acknowledged write. @returns the
   * violation, if any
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
