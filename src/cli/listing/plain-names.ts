import { base64url, utf8 } from "../../core/encoding/bytes.ts";
import type { Output } from "../output/output.ts";

/** Formats keys for text output, one per line. */
export class PlainNames {
  #encoded = 0;

  /** Encodes keys with control characters, which could break the line or manipulate a terminal. */
  of(key: string | Uint8Array): string {
    if (typeof key === "string" && !/\p{Control}/u.test(key)) return key;
    this.#encoded += 1;
    return base64url(typeof key === "string" ? utf8(key) : key);
  }

  async report(output: Output): Promise<void> {
    if (this.#encoded === 0) return;
    await output.note(
      `keys printed as base64url because they are not plain text: ${this.#encoded}`,
    );
  }
}
