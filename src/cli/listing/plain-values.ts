import type { StoredValues } from "../../client/crdt/read.ts";
import { base64, utf8Text } from "../../core/encoding/bytes.ts";
import { mergedJson } from "../output/merged-json.ts";
import type { Output } from "../output/output.ts";

type Shown = Exclude<StoredValues, { kind: "absent" }>;

/** Formats values for text output, one per line. */
export class PlainValues {
  #encoded = 0;
  #severals = 0;

  /** Whether a key had siblings, whose values a line does not show. */
  get hasOmitted(): boolean {
    return this.#severals > 0;
  }

  of(entry: Shown): string {
    const merged = mergedJson(entry);
    if (merged !== undefined) return JSON.stringify(merged);
    if (entry.kind === "siblings") {
      this.#severals += 1;
      return `(${entry.siblings.length} siblings)`;
    }
    const text = utf8Text(entry.value);
    if (text !== undefined && !/\p{Control}/u.test(text)) return text;
    this.#encoded += 1;
    return text === undefined ? base64(entry.value) : JSON.stringify(text);
  }

  async report(output: Output): Promise<void> {
    if (this.#encoded > 0) {
      await output.note(
        `values printed as JSON or base64 because they are not one line of text: ${this.#encoded}`,
      );
    }
    if (this.#severals > 0) {
      await output.warn(
        `keys with siblings, which are concurrent values: ${this.#severals}; -o json prints all of them`,
      );
    }
  }
}
