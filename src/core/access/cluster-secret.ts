import type { NodeId } from "../ids.ts";

/** undefined: the cluster has no secret. */
export type Secret = string | undefined;

/**
 * The shared secret with which members authenticate each other, plus the previous one during a rotation. Both are
 * accepted.
 *
 * The secret also signs the tokens that clients get: causal contexts, list cursors and session tokens. A client may
 * send a token to any member, which must be able to verify it. So tokens are signed with the previous secret as long as
 * any member is known to have only that one.
 */
export class ClusterSecret {
  /** The current secret, followed by the previous one if it is still accepted. */
  readonly accepted: readonly [Secret, ...Secret[]];
  /** Members known to have only the previous secret. */
  readonly #membersOnPrevious = new Set<NodeId>();

  constructor(current: Secret, ...previous: readonly Secret[]) {
    this.accepted = [current, ...previous];
  }

  /** The index in `accepted` of the secret that currently signs tokens. */
  get signer(): number {
    return this.#membersOnPrevious.size === 0 ? 0 : 1;
  }

  /**
   * The accepted secrets as MAC keys, in the order of `accepted`.
   *
   * @param instead the key that stands for "no secret", such as the cluster id
   */
  macKeys(instead: string): readonly [string, ...string[]] {
    const [current = instead, ...others] = this.accepted;
    return [current, ...others.map((other) => other ?? instead)];
  }

  /**
   * Records which secret a member has proved to have.
   *
   * @param accepted the index of that secret in {@link ClusterSecret.accepted}; 0 if the member has both
   */
  noteSecretOf(member: NodeId, accepted: number): void {
    if (accepted === 0) this.#membersOnPrevious.delete(member);
    else this.#membersOnPrevious.add(member);
  }

  /** Called when the member has left the cluster. */
  forget(member: NodeId): void {
    this.#membersOnPrevious.delete(member);
  }
}
