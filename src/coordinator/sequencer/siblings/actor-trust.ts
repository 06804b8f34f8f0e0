/**
 * Tracks whether the local disk has every `siblings` version that this node has created under its current actor id, its
 * identity in version vectors. Once that is uncertain, the node must take a new actor id before it writes again.
 *
 * A causal context covers all of an actor's versions up to a timestamp. Suppose that n1 creates A at 10, and n2 and n3
 * store it but n1's own write fails. n1 then creates B at 11, in a record without A. A client that reads only B gets a
 * context that covers A too, and its next write discards an acknowledged value that it never saw.
 */
export class ActorTrust {
  readonly #renew: () => Promise<void>;
  #mayLackVersions = false;
  /** The actor was created by this process, so no earlier run can have used it. */
  #isNew = false;
  #renewal: Promise<void> | undefined;

  constructor(renew: () => Promise<void>) {
    this.#renew = renew;
  }

  get isTrusted(): boolean {
    return !this.#mayLackVersions && this.#renewal === undefined;
  }

  /** Records that a version may have been sent to other replicas without reaching the local disk. */
  noteLostVersion(): void {
    this.#mayLackVersions = true;
  }

  /**
   * Call this before a write while some peer has not reported since the restart. That peer may know of versions from an
   * earlier run that the local disk has lost. An actor that this process has created has no such versions.
   */
  distrustUnlessNew(): void {
    if (!this.#isNew) this.#mayLackVersions = true;
  }

  /** Resolves once the actor can be trusted, creating a new one if needed. @throws if storing the new actor fails */
  ensureTrusted(): Promise<void> {
    if (this.isTrusted) return Promise.resolve();
    this.#renewal ??= this.#restore().finally(() => {
      this.#renewal = undefined;
    });
    return this.#renewal;
  }

  async #restore(): Promise<void> {
    // The flag is cleared first, so that a loss reported during the renewal causes another one.
    while (this.#mayLackVersions) {
      this.#mayLackVersions = false;
      try {
        await this.#renew();
        this.#isNew = true;
      } catch (error) {
        this.#mayLackVersions = true;
        throw error;
      }
    }
  }
}
