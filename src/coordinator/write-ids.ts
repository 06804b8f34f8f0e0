import { assert } from "../core/assert.ts";
import { hex } from "../core/encoding/bytes.ts";
import { parseWriteId, type WriteId } from "../core/ids.ts";
import type { Rng } from "../ports/rng.ts";

/** Each process draws a random prefix for its write ids. With 96 bits, no two draw the same in practice. */
const WRITE_ID_PREFIX_BYTES = 12;

/** Generates ids for writes that have none. They are unique across nodes and restarts. */
export class WriteIds {
  #prefix = "";
  #count = 0;

  /** Must be called before the first id is generated. */
  start(rng: Rng): void {
    this.#prefix = hex(rng.bytes(WRITE_ID_PREFIX_BYTES));
  }

  next(): WriteId {
    assert(this.#prefix !== "", "ids are generated only after start()");
    this.#count += 1;
    return parseWriteId(`${this.#prefix}-${this.#count.toString(36)}`);
  }
}
