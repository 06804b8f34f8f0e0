import type { Clock } from "../../../ports/clock.ts";
import type { LogFields, Telemetry } from "../../../ports/telemetry.ts";
import { Worker } from "../../background/worker.ts";

/** The polling interval, and so how long a revoked token is still accepted. Certificates are renewed well ahead. */
const POLL_MS = 5_000;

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
  readonly apply: (content: T) => LogFields;
}

/** Reloads files that may change while the node runs. If new content is unusable, the old content stays in use. */
export class WatchedFiles<T> extends Worker {
  readonly #source: Source<T>;
  readonly #modules: { readonly clock: Clock; readonly telemetry: Telemetry };
  #applied: T;
  /** Why the current content of the files is not used; logged once. */
  #rejection = "";

  constructor(
    source: Source<T>,
    applied: T,
    modules: { readonly clock: Clock; readonly telemetry: Telemetry },
  ) {
    super(modules.clock, { run: () => this.#poll(), everyMs: POLL_MS });
    this.#source = source;
    this.#applied = applied;
    this.#modules = modules;
    this.#reportUnusable(0);
  }

  /** Compares content, not modification times or file events: files mounted by Kubernetes change behind a symbolic link. */
  async #poll(): Promise<void> {
    const { what, read, isSame, apply } = this.#source;
    const { log } = this.#modules.telemetry;
    try {
      const content = await read();
      if (!isSame(content, this.#applied)) {
        const facts = apply(content);
        this.#applied = content;
        log.info(facts, `the ${what} were renewed`);
      }
      this.#rejection = "";
      this.#reportUnusable(0);
    } catch (error) {
      this.#reportUnusable(1);
      const rejection = String(error);
      if (rejection === this.#rejection) return;
      this.#rejection = rejection;
      log.error({ err: error }, `the new ${what} cannot be used; the old ones stay in use`);
    }
  }

  #reportUnusable(unusable: 0 | 1): void {
    this.#modules.telemetry.metrics.unusableFiles.with(this.#source.what).set(unusable);
  }
}
