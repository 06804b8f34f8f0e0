import { openSync, writeSync } from "node:fs";

const STANDARD_OUTPUT = 1;

/**
 * An unbuffered log destination. A line that cannot be written is dropped, because a full log disk must not stop a node
 * whose data is on another disk.
 */
export class LogFile {
  readonly #file: number;
  /** Only a part of the last line was written. */
  #isTorn = false;

  constructor(path: string | undefined) {
    this.#file = path === undefined ? STANDARD_OUTPUT : openSync(path, "a");
  }

  write(line: string): void {
    const bytes = Buffer.from(this.#isTorn ? `\n${line}` : line);
    try {
      const taken = writeSync(this.#file, bytes);
      if (taken > 0) this.#isTorn = taken < bytes.length;
    } catch {
      // Nothing was written, and there is nowhere else to report it.
    }
  }
}
