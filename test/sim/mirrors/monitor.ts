import type { MirrorStatus } from "../../../src/core/mirror/status.ts";
import type { SiteName } from "../../support/virtual/site-network.ts";
import { peerOf, Violation, type Write } from "./ledger.ts";
import { SITES, type MirrorWorld } from "./world.ts";

const SAMPLE_MS = 100;

/** Checks what the members report against the disks, throughout the run. */
export class Monitor {
  readonly #world: MirrorWorld;
  readonly #checked = new Set<Write>();
  readonly #shown = new Map<SiteName, string>();
  /** Reports of earlier epochs describe a copy that the operator has given up. */
  #epochMin = 0;

  constructor(world: MirrorWorld) {
    this.#world = world;
  }

  async run(): Promise<never> {
    for (;;) {
      this.#sample();
      await this.#world.sleep(SAMPLE_MS);
    }
  }

  /** For a forced promotion or a reseed, which have their own checks. */
  suspend(): void {
    this.#epochMin = Infinity;
  }

  resume(epoch: number): void {
    this.#epochMin = epoch;
    this.#checked.clear();
  }

  /** @throws Violation unless the sender's peer has everything that was acknowledged before that time */
  checkComplete(sender: SiteName, upToMs: number): void {
    const world = this.#world;
    const receiver = peerOf(sender);
    for (const write of world.ledger.required) {
      if (write.site !== sender || write.ack.wallMs >= upToMs || this.#checked.has(write)) continue;
      const where = `${receiver}, complete up to ${upToMs},`;
      world.ledger.check("complete-up-to", where, write, world.versions(receiver, write.key));
      world.sometimes.note("checked: a write before completeUpToMs");
      this.#checked.add(write);
    }
  }

  #sample(): void {
    const world = this.#world;
    const writable = new Set<SiteName>();
    for (const site of SITES) {
      const statuses = world.statuses(site);
      this.#noteState(site, statuses);
      // The nemesis loses at most one disk of a site.
      if (statuses.some(({ restoredSite }) => restoredSite !== undefined))
        throw new Violation("false-restore", `${site} reports a restore that did not happen`);
      for (const status of statuses.filter(({ epoch }) => epoch >= this.#epochMin)) {
        if (status.writable) writable.add(site);
        if (status.completeUpToMs !== null)
          this.checkComplete(status.role === "source" ? site : peerOf(site), status.completeUpToMs);
      }
    }
    if (writable.size > 1 && !world.scenario.twoWay)
      throw new Violation("one-writer", "members of both sites report that they are writable");
  }

  #noteState(site: SiteName, [status]: readonly MirrorStatus[]): void {
    if (status === undefined) return;
    const { role, state, epoch, worker, problem } = status;
    const text = `${site} is ${role}, ${state} in epoch ${epoch}, run by ${worker}: ${problem ?? "no problem"}`;
    if (this.#shown.get(site) === text) return;
    this.#shown.set(site, text);
    this.#world.log(text);
    this.#world.sometimes.note(`state: ${state}`);
  }
}
