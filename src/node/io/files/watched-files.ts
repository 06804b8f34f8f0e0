import type { CredentialStatus } from "../../../core/access/credential-status.ts";
import { messageOf } from "../../../core/errors.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { JobName } from "../../../ports/jobs.ts";
import type { LogFields } from "../../../ports/telemetry.ts";
import { JobFailure } from "../../background/job-record.ts";
import { Worker } from "../../background/worker.ts";

/** The polling interval, and so how long a revoked token is still accepted. Certificates are renewed well ahead. */
const POLL_MS = 5_000;
/** A status request brings the next poll forward, to this long after the last one. */
const POLL_MS_MIN = 500;

type FileCheck = Pick<CredentialStatus, "checkedAgoMs" | "unusable">;

interface Source<T> {
  /** What the files hold, as a plural noun for the log and the metric. */
  readonly what: string;
  readonly job: JobName;
  /** For the status, if the errors do not name the file. */
  readonly path?: string;
  readonly read: () => Promise<T>;
  readonly isSame: (a: T, b: T) => boolean;
  /**
   * Applies the new content.
   * @returns fields for the log
   * @throws if the content is unusable
   */
  readonly apply: (content: T) => LogFields;
}

/**
 * The content that is in use, by `Source.what`. Only a member's main process reads the files, and it passes this on to
 * its worker processes. A worker that polled them itself could miss a revocation, if the next edit made the file
 * unusable.
 */
export class AppliedFiles {
  readonly contents: Map<string, unknown>;
  /** One for each source that is being polled. */
  readonly checks: (() => FileCheck)[] = [];
  readonly #listeners: ((what: string, content: unknown) => void)[] = [];

  constructor(contents: ReadonlyMap<string, unknown> = new Map()) {
    this.contents = new Map(contents);
  }

  set(what: string, content: unknown): void {
    this.contents.set(what, content);
    for (const listener of this.#listeners) listener(what, content);
  }

  watch(listener: (what: string, content: unknown) => void): void {
    this.#listeners.push(listener);
  }
}

export interface WatchedFilesModules extends BaseModules {
  readonly appliedFiles?: AppliedFiles | undefined;
}

/** The content to start with. A worker process takes what the main process has applied; any other reads the files. */
export async function firstContent<T>(
  what: string,
  read: () => Promise<T>,
  { appliedFiles }: WatchedFilesModules,
): Promise<T> {
  return (appliedFiles?.contents.get(what) as T | undefined) ?? read();
}

/**
 * Polls files that may change while the node runs, such as certificates and access tokens, and applies their new
 * content. If that is unusable, the old content stays in use. `Worker` is a background task, not a worker process.
 */
export class WatchedFiles<T> extends Worker {
  readonly #source: Source<T>;
  readonly #modules: WatchedFilesModules;
  #applied: T;
  /** Why the current content of the files is not used; logged once. */
  #rejection = "";
  /** When the last completed poll began. */
  #checkedAt: Instant = this.clock.now();

  constructor(source: Source<T>, applied: T, modules: WatchedFilesModules) {
    super(modules, { name: source.job, run: () => this.#poll(), everyMs: POLL_MS });
    this.#source = source;
    this.#applied = applied;
    this.#modules = modules;
    this.#reportUnusable(0);
    // Publish the initial content, for worker processes that start later.
    modules.appliedFiles?.set(source.what, applied);
    // This is how a worker process gets new content. The main process hears its own `set` too, and skips it.
    modules.appliedFiles?.watch((what, content) => {
      if (what === source.what && content !== this.#applied) this.#apply(content as T);
    });
  }

  override start(): void {
    super.start();
    this.#modules.appliedFiles?.checks.push(() => this.#lastCheck());
  }

  /** Also polls soon, because `kv member ok-to-stop` often follows an edit at once, and waits for a newer check. */
  #lastCheck(): FileCheck {
    const checkedAgoMs = Math.ceil(this.clock.now() - this.#checkedAt);
    const reason = this.#rejection;
    this.wake(POLL_MS_MIN - (this.clock.now() - this.resumedAt));
    return { checkedAgoMs, unusable: reason === "" ? [] : [{ files: this.#source.what, reason }] };
  }

  #apply(content: T): void {
    const facts = this.#source.apply(content);
    this.#applied = content;
    this.#modules.telemetry.log.info(facts, `the ${this.#source.what} were renewed`);
  }

  /** Compares content, not modification times or file events: files mounted by Kubernetes change behind a symbolic link. */
  async #poll(): Promise<void> {
    const { what, path, read, isSame } = this.#source;
    const { log } = this.#modules.telemetry;
    try {
      const content = await read();
      if (!isSame(content, this.#applied)) {
        this.#apply(content);
        this.#modules.appliedFiles?.set(what, content);
      }
      this.#rejection = "";
      this.#reportUnusable(0);
    } catch (error) {
      this.#reportUnusable(1);
      const rejection = `${path === undefined ? "" : `${path}: `}${messageOf(error)}`;
      // `kv status` shows the same text, so a source must quote nothing from its files.
      this.noteFailure(new JobFailure(rejection));
      if (rejection === this.#rejection) return;
      this.#rejection = rejection;
      log.error({ err: error }, `the new ${what} cannot be used; the old ones stay in use`);
    } finally {
      this.#checkedAt = this.resumedAt;
    }
  }

  #reportUnusable(unusable: 0 | 1): void {
    this.#modules.telemetry.metrics.unusableFiles.with(this.#source.what).set(unusable);
  }
}
