import type { Reading } from "../../../../client/responses/reading.ts";
import type { ByteText } from "../names/byte-text.ts";
import { guardOf, isSame } from "./guard.ts";

/** A value as it will be stored. */
export interface Content {
  readonly value: Uint8Array;
  readonly contentType: string | undefined;
  readonly contentEncoding?: string | undefined;
  /** undefined: as the bucket says. */
  readonly ttlSeconds?: number | undefined;
}

export interface WritePlan {
  readonly bucket: string;
  readonly key: ByteText;
  readonly mode: string;
  /** What the writer has seen there. */
  readonly seen: Reading;
  /** undefined: a delete */
  readonly content: Content | undefined;
}

/** What became of an attempt. `unmet`: the condition of the write did not hold. */
export type Attempt =
  | { readonly kind: "written" }
  | { readonly kind: "unmet" | "failed" | "in-doubt"; readonly error: unknown };

/** How a write reaches the nodes. */
export interface WriteCalls {
  readonly read: (plan: WritePlan) => Promise<Reading>;
  readonly write: (plan: WritePlan, headers: Readonly<Record<string, string>>) => Promise<Attempt>;
}

/** Somebody else has written the key, and this writer has not seen it. */
export class Overtaken extends Error {
  readonly now: Reading;

  /** @param wasInDoubt this write may have been there before */
  constructor(now: Reading, wasInDoubt: boolean) {
    super(
      wasInDoubt
        ? "Another client has changed this key. Your write may have been applied before that, but it is not the current value."
        : "Another client has changed this key since you read it, so nothing was written.",
    );
    this.now = now;
  }
}

/** One write, which may be sent again while nobody knows what became of it. It counts once. */
export class Write {
  readonly #plan: WritePlan;
  readonly #id: string;
  readonly #calls: WriteCalls;
  #attempts = 0;
  #isInDoubt = false;

  constructor(plan: WritePlan, id: string, calls: WriteCalls) {
    this.#plan = plan;
    this.#id = id;
    this.#calls = calls;
  }

  /** An attempt failed, and yet it may be written or still come. */
  get isInDoubt(): boolean {
    return this.#isInDoubt;
  }

  /** @throws Overtaken, and whatever else kept it from being written */
  async send(): Promise<void> {
    const { mode, seen } = this.#plan;
    if (mode === "lww" && (await this.#isThere())) return;
    this.#attempts += 1;
    const headers = {
      ...guardOf(mode, seen),
      "KV-Write-Id": this.#id,
      ...(this.#attempts > 1 && { "KV-Attempt": String(this.#attempts) }),
    };
    const attempt = await this.#calls.write(this.#plan, headers);
    if (attempt.kind === "written") return;
    if (attempt.kind === "unmet" && (await this.#isThere())) return;
    this.#isInDoubt ||= attempt.kind === "in-doubt";
    throw attempt.error;
  }

  /** @returns true: the key holds this very write; false: what the writer has seen. @throws Overtaken */
  async #isThere(): Promise<boolean> {
    const now = await this.#calls.read(this.#plan);
    if (this.#attempts > 0 && "writeId" in now && now.writeId === this.#id) return true;
    if (isSame(this.#plan.seen, now)) return false;
    const wasInDoubt = this.#isInDoubt;
    this.#isInDoubt = false;
    throw new Overtaken(now, wasInDoubt);
  }
}
