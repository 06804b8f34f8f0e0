import { RESTORE_START } from "../../../client/calls/call-options.ts";
import { hasCode } from "../../../core/errors.ts";
import type { Output } from "../../output/output.ts";
import type { Guard } from "../../rows/row-writer.ts";

/** Makes a restore's `lww` writes lose to those that clients have made since it began. */
export class LwwGuard {
  readonly #start: number;
  readonly #output: Output;
  #isSupported = true;

  /** @param start an HLC timestamp */
  constructor(start: number, output: Output) {
    this.#start = start;
    this.#output = output;
  }

  async run<T>(write: (guard: Guard) => Promise<T>): Promise<T> {
    try {
      if (this.#isSupported) return await write({ [RESTORE_START]: this.#start });
    } catch (error) {
      if (!hasCode(error, "parameter-invalid") || !error.message.includes("restoreStart"))
        throw error;
    }
    if (this.#isSupported) {
      this.#isSupported = false;
      await this.#output.note(
        "a node runs a release before 0.9.0, so this restore can undo concurrent client writes in lww buckets",
      );
    }
    return write({});
  }
}
