import type { Clock, Timer } from "../../../ports/clock.ts";
import type { LogFields, Telemetry } from "../../../ports/telemetry.ts";

/** The polling interval, and so how long a revoked token is still accepted. Certificates are renewed well ahead. */
const LOOK_EVERY_MS = 5_000;

interface Source<T> {
  /** What the files hold, as a plural noun for the log and the metric. */
  readonly what: string;
  readonly read: () => Promise<T>;
  readonly isSame: (a: T, b: T) => boolean;
  /**
   * Applies the new content.
   * @returns fields for the log
   * @throws if the content is unusable
   */
  readonly take: (content: T) => LogFields;
}

/** Reloads files that may change while the node runs. If new content is unusable, the old content stays in use. */
export class WatchedFiles<T> {
  readonly #source: Source<T>;
  readonly #modules: { readonly clock: Clock; readonly telemetry: Telemetry };
  #taken: T;
  /** Why the current content of the files is not used; logged once. */
  #objection = "";
  #timer: Timer | undefined;

  constructor(
    source: Source<T>,
    taken: T,
    modules: { readonly clock: Clock; readonly telemetry: Telemetry },
  ) {
    this.#source = source;
    this.#taken = taken;
    this.#modules = modules;
    this.#tell(0);
  }

  /**
   * Polls the files until {@link close}. It compares content instead of using modification times or file events,
   * because files mounted by Kubernetes change behind a symbolic link.
   */
  follow(): void {
    this.#timer = this.#modules.clock.after(LOOK_EVERY_MS, () => {
      void this.#look().then(() => {
        if (this.#timer !== undefined) this.follow();
      });
    });
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #look(): Promise<void> {
    const { what, read, isSame, take } = this.#source;
    const { log } = this.#modules.telemetry;
    try {
      const content = await read();
      if (!isSame(content, this.#taken)) {
        const facts = take(content);
        this.#taken = content;
        log.info(facts, `the ${what} were renewed`);
      }
      this.#objection = "";
      this.#tell(0);
    } catch (error) {
      this.#tell(1);
      const objection = String(error);
      if (objection === this.#objection) return;
      this.#objection = objection;
      log.error({ err: error }, `the new ${what} cannot be used; the old ones stay in use`);
    }
  }

  #tell(unusable: 0 | 1): void {
    this.#modules.telemetry.metrics.unusableFiles.with(this.#source.what).set(unusable);
  }
}
