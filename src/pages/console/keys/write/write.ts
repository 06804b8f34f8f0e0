import { type ReadResult, isSame } from "../../../../client/responses/reading.ts";
import type { ByteText } from "../names/byte-text.ts";
import { guardOf } from "./guard.ts";
import { FailedChange } from "../../../parts/errors.ts";

/** A value as it will be stored. */
export interface Content {
  readonly value: Uint8Array;
  readonly contentType: string | undefined;
  readonly contentEncoding?: string | undefined;
  /** null never expires; undefined uses the bucket's default TTL. */
  readonly ttlSeconds?: number | null | undefined;
  /** In place of a TTL: the expiry of an earlier value, which this one takes over. */
  readonly keptExpiry?: string | undefined;
}

export interface WritePlan {
  readonly bucket: string;
  readonly key: ByteText;
  readonly mode: string;
  /** The state of the key that the user has seen. */
  readonly seen: ReadResult;
  /** undefined for a delete. */
  readonly content: Content | undefined;
}

/** The result of one attempt. `unmet` means that the write's condition failed. */
export type Attempt =
  | { readonly kind: "written"; readonly context?: string | undefined }
  | { readonly kind: "unmet" | "failed" | "in-doubt"; readonly error: unknown };

export interface WriteCalls {
  readonly read: (address: Pick<WritePlan, "bucket" | "key">) => Promise<ReadResult>;
  readonly write: (plan: WritePlan, headers: Readonly<Record<string, string>>) => Promise<Attempt>;
}

/** A write conflict: another client has changed the key since the user read it. */
export class WriteConflict extends Error {
  readonly now: ReadResult;

  /** @param wasInDoubt whether an earlier attempt of this write may have been applied */
  constructor(now: ReadResult, wasOutcomeUnknown: boolean) {
    super(
      wasOutcomeUnknown
        ? "Another client has changed this key. Your write may have been applied before that, but it is not the current value."
        : "Another client has changed this key since you read it, so nothing was written.",
    );
    this.now = now;
  }
}

/** One write with a fixed write id, so that it can be retried idempotently while its outcome is unknown. */
export class Write {
  readonly #plan: WritePlan;
  readonly #id: string;
  readonly #calls: WriteCalls;
  /** The causal context with which the node acknowledged the write. */
  #context: string | undefined;
  #attempts = 0;
  #isOutcomeUnknown = false;

  constructor(plan: WritePlan, id: string, calls: WriteCalls) {
    this.#plan = plan;
    this.#id = id;
    this.#calls = calls;
  }

  /** Whether a failed attempt may have been applied, or may still be. */
  get isOutcomeUnknown(): boolean {
    return this.#isOutcomeUnknown;
  }

  /** @throws WriteConflict on a conflict, and otherwise FailedChange */
  async send(): Promise<void> {
    try {
      await this.#attempt();
    } catch (error) {
      throw error instanceof WriteConflict ? error : new FailedChange(error, this);
    }
  }

  /**
   * Returns what a later write of the same user has seen, once this one has succeeded. That includes this write, and
   * nothing that another client has written.
   */
  async seenAfter(): Promise<ReadResult> {
    const { mode, seen } = this.#plan;
    if (mode === "siblings") return { ...seen, context: this.#context ?? seen.context };
    const now = await this.#calls.read(this.#plan);
    return this.#isOwn(now) ? now : seen;
  }

  async #attempt(): Promise<void> {
    const { mode, seen } = this.#plan;
    if (mode === "lww" && (await this.#isThere())) return;
    this.#attempts += 1;
    const headers = {
      ...guardOf(mode, seen),
      "KV-Write-Id": this.#id,
      ...(this.#attempts > 1 && { "KV-Attempt": String(this.#attempts) }),
    };
    const attempt = await this.#calls.write(this.#plan, headers);
    if (attempt.kind === "written") {
      this.#context = attempt.context;
      return;
    }
    if (attempt.kind === "unmet" && (await this.#isThere())) return;
    this.#isOutcomeUnknown ||= attempt.kind === "in-doubt";
    throw attempt.error;
  }

  /**
   * Reads the key.
   *
   * @returns true if it has this write, false if it is unchanged
   * @throws WriteConflict if it has another write
   */
  async #isThere(): Promise<boolean> {
    const now = await this.#calls.read(this.#plan);
    if (this.#attempts > 0 && this.#isOwn(now)) return true;
    if (isSame(this.#plan.seen, now)) return false;
    const wasOutcomeUnknown = this.#isOutcomeUnknown;
    this.#isOutcomeUnknown = false;
    throw new WriteConflict(now, wasOutcomeUnknown);
  }

  #isOwn(now: ReadResult): boolean {
    return "writeId" in now && now.writeId === this.#id;
  }
}
