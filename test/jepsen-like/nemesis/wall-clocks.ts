import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { folderPrefix } from "../../support/processes/leftovers.ts";
import { PROJECT } from "../../support/project.ts";

const PRELOAD = pathToFileURL(join(PROJECT, "test/jepsen-like/nemesis/wall-clock.mjs")).href;

/** Lets a run make the nodes' wall clocks jump, on any machine and without privileges. */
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

  /**
   * Sets the node's wall clock offset. It applies after a short delay; a reset to zero applies
   * immediately.
   */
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
