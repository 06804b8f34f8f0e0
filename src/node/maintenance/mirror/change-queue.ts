import { KvError } from "../../../core/errors.ts";
import { MIRRORS_MAX, type MirrorChange } from "../../../core/layout/bucket-change.ts";
import type { ConfigChanges } from "../../cluster/config/config-changes.ts";

/** Above what the tasks of every mirror's worker and several operators can queue together. */
const QUEUED_MAX = 16 * MIRRORS_MAX;

interface Queued {
  readonly changes: readonly MirrorChange[];
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Group commit for changes to the mirrors' state in the cluster configuration. A configuration change takes several
 * rounds, and all mirrors of a site tend to change at the same moment. So the changes that arrive during one are
 * committed together in the next.
 */
export class ChangeQueue {
  readonly #changes: Pick<ConfigChanges, "change">;
  readonly #queued: Queued[] = [];
  #isRunning = false;

  constructor(changes: Pick<ConfigChanges, "change">) {
    this.#changes = changes;
  }

  /** Applies all of the changes, or none. @throws KvError as a configuration change */
  apply(changes: readonly MirrorChange[]): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#queued.length >= QUEUED_MAX)
        throw new KvError("overloaded", `${QUEUED_MAX} changes of mirrors are queued; retry later`);
      this.#queued.push({ changes, resolve, reject });
      if (!this.#isRunning) void this.#run();
    });
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#queued.length > 0) await this.#commit(this.#queued.splice(0));
    this.#isRunning = false;
  }

  /** Never rejects. One invalid change refuses its whole group, which is then halved until that change is alone. */
  async #commit(group: readonly Queued[]): Promise<void> {
    try {
      await this.#changes.change({
        kind: "mirrors",
        changes: group.flatMap(({ changes }) => changes),
      });
      for (const { resolve } of group) resolve();
    } catch (error) {
      // A status below 500 rejects the content of a change. Any other failure would affect each half too.
      if (group.length > 1 && error instanceof KvError && error.status < 500) {
        await this.#commit(group.slice(0, group.length >> 1));
        await this.#commit(group.slice(group.length >> 1));
      } else for (const { reject } of group) reject(error);
    }
  }
}
