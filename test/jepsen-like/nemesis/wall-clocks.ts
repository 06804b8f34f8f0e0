import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { folderPrefix } from "../../support/processes/leftovers.ts";
import { PROJECT } from "../../support/project.ts";

const PRELOAD = pathToFileURL(join(PROJECT, "test/jepsen-like/nemesis/wall-clock.mjs")).href;

/** Wall clocks of nodes that a run can make jump, on every machine and without rights. */
export class WallClocks implements Disposable {
  /** Flags of `node` itself. */
  readonly execArgv = ["--import", PRELOAD] as const;
  readonly #folder = mkdtempSync(folderPrefix("clocks"));

  constructor(ids: readonly string[]) {
    for (const id of ids) this.set(id, 0);
  }

  env(id: string): Readonly<Record<string, string>> {
    return { QUORATE_TEST_CLOCK: this.#file(id) };
  }

  /** A moment later the node's wall clock is off by this much. One that is set right is right at once. */
  set(id: string, offsetMs: number): void {
    writeFileSync(this.#file(id), String(offsetMs));
  }

  [Symbol.dispose](): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #file(id: string): string {
    return join(this.#folder, id);
  }
}
