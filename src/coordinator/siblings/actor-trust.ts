/**
 * Tracks whether the local disk has every version created by this node's current actor. Once that is uncertain, the
 * node must become a new actor before it writes: readers would take the old actor's next version to supersede the lost
 * one.
 */
export class ActorTrust {
  readonly #renew: () => Promise<void>;
  #lost = false;
  /** The actor was created by this process, so no earlier run can have used it. */
  #isNew = false;
  #renewal: Promise<void> | undefined;

  constructor(renew: () => Promise<void>) {
    this.#renew = renew;
  }

  get isTrusted(): boolean {
    return !this.#lost && this.#renewal === undefined;
  }

  /** Records that a version may have been sent to other replicas without reaching the local disk. */
  lose(): void {
    this.#lost = true;
  }

  /** Records that an earlier run may have created versions as this actor that no peer has reported yet. */
  doubt(): void {
    if (!this.#isNew) this.#lost = true;
  }

  /** Resolves once the actor can be trusted, creating a new one if needed. @throws if storing the new actor fails */
  restored(): Promise<void> {
    if (this.isTrusted) return Promise.resolve();
    this.#renewal ??= this.#restore().finally(() => {
      this.#renewal = undefined;
    });
    return this.#renewal;
  }

  async #restore(): Promise<void> {
    while (this.#lost) {
      this.#lost = false;
      try {
        await this.#renew();
        this.#isNew = true;
      } catch (error) {
        this.#lost = true;
        throw error;
      }
    }
  }
}
