import type { ReadResult } from "../../../../client/responses/reading.ts";
import { compareBytes } from "../../../../core/encoding/bytes.ts";
import { FailedChange } from "../../../parts/errors.ts";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { Write, type Content, type WriteCalls, type WritePlan } from "./write.ts";

export interface FormPlan extends Omit<WritePlan, "seen"> {
  /** What the key held when the form was opened; undefined: the key must have no value. */
  readonly seen: ReadResult | undefined;
  /** The concurrent value that the user has chosen to overwrite. */
  readonly overwritten?: ReadResult | undefined;
}

export class KeyExists extends Error {
  readonly key: ByteText;

  constructor(key: ByteText) {
    super(`The key '${labelOf(key)}' already has a value.`);
    this.key = key;
  }
}

/**
 * Sends the writes of one form, so that the key ends up with what the form held at the last click.
 *
 * A write whose outcome is unknown may still be applied. If new content were simply sent after it, the earlier write
 * could overwrite that content, become its sibling, or be mistaken for another client's. So the earlier write is first
 * repeated until it is acknowledged, after which none of its attempts undoes a later write.
 */
export class KeyWriter {
  readonly #calls: WriteCalls;
  readonly #newId: () => string;
  /** By key, because the form for a new key can change it. */
  readonly #last = new Map<ByteText, { readonly plan: WritePlan; readonly write: Write }>();

  constructor(calls: WriteCalls, newId: () => string) {
    this.#calls = calls;
    this.#newId = newId;
  }

  /** @throws WriteConflict, KeyExists, FailedChange */
  async write(wanted: FormPlan): Promise<void> {
    const { key, content, overwritten } = wanted;
    const last = this.#last.get(key);
    const unsettled = last?.write.isOutcomeUnknown === true ? last.write : undefined;
    await unsettled?.send();
    if (unsettled === undefined || !isSameContent(last?.plan.content, content)) {
      const known = overwritten ?? last?.plan.seen ?? wanted.seen;
      const seen = await (unsettled?.seenAfter() ?? this.#orAbsent(known, wanted)).catch(notSaved);
      const plan = { ...wanted, seen };
      const write = new Write(plan, this.#newId(), this.#calls);
      this.#last.set(key, { plan, write });
      await write.send();
    }
    this.#last.delete(key);
  }

  async #orAbsent(known: ReadResult | undefined, wanted: FormPlan): Promise<ReadResult> {
    if (known !== undefined) return known;
    const now = await this.#calls.read(wanted);
    if (now.kind !== "absent") throw new KeyExists(wanted.key);
    return now;
  }
}

function notSaved(error: unknown): never {
  throw error instanceof KeyExists ? error : new FailedChange(error, { isOutcomeUnknown: false });
}

function isSameContent(a: Content | undefined, b: Content | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  const fields = ["contentType", "contentEncoding", "ttlSeconds", "keptExpiry"] as const;
  return fields.every((name) => a[name] === b[name]) && compareBytes(a.value, b.value) === 0;
}
