import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

/**
 * Preloaded into a node. Offsets its wall clock by the milliseconds in the file that QUORATE_TEST_CLOCK names, so the
 * clock jumps when the file changes. The monotonic clock and timers are unaffected.
 */
const PRELOAD = `import { readFileSync } from "node:fs";
const now = Date.now;
let offsetMs = 0;
function look() {
  const text = readFileSync(process.env.QUORATE_TEST_CLOCK, "utf8");
  if (text !== "") offsetMs = Number(text);
}
look();
setInterval(look, 20).unref();
Date.now = () => {
  // A run considers the fault over as soon as the file is written.
  if (offsetMs !== 0) look();
  return now() + offsetMs;
};
`;

/** Lets a run make the nodes' wall clocks jump, on any machine and without privileges. */
export class WallClocks {
  /** Flags of `node` itself. */
  readonly execArgv: readonly string[];
  readonly #folder: string;

  /** @param folder must exist for as long as the nodes run */
  constructor(ids: readonly string[], folder: string) {
    this.#folder = folder;
    const preload = join(folder, "wall-clock.mjs");
    writeFileSync(preload, PRELOAD);
    this.execArgv = ["--import", pathToFileURL(preload).href];
    for (const id of ids) this.set(id, 0);
  }

  env(id: string): Readonly<Record<string, string>> {
    return { QUORATE_TEST_CLOCK: this.#file(id) };
  }

  /** Sets the node's wall clock offset. It applies after a short delay; a reset to zero applies immediately. */
  set(id: string, offsetMs: number): void {
    writeFileSync(this.#file(id), String(offsetMs));
  }

  #file(id: string): string {
    return join(this.#folder, `${id}.clock`);
  }
}
