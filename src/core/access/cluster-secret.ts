import type { NodeId } from "../ids.ts";

/** undefined: the cluster has no secret. */
export type Secret = string | undefined;

/**
 * The shared secret with which members authenticate each other, plus the previous one during a rotation. Both are
 * accepted. Tokens are signed with the previous secret as long as any member is known to have only that one.
 */
export class ClusterSecret {
  /** The current secret, followed by the previous one if it is still accepted. */
  readonly accepted: readonly [Secret, ...Secret[]];
  /** Members known to have only the previous secret. */
  readonly #behind = new Set<NodeId>();

  constructor(current: Secret, ...previous: readonly Secret[]) {
    this.accepted = [current, ...previous];
  }

  /** The index in `accepted` of the secret that currently signs tokens. */
  get signer(): number {
    return this.#behind.size === 0 ? 0 : 1;
  }

  /** @param instead the text to use in place of a missing secret */
  textsOr(instead: string): readonly [string, ...string[]] {
    const [current = instead, ...others] = this.accepted;
    return [current, ...others.map((other) => other ?? instead)];
  }

  /** @param accepted the index of the secret that the member has; 0 if it has both */
  found(member: NodeId, accepted: number): void {
    if (accepted === 0) this.#behind.delete(member);
    else this.#behind.add(member);
  }

  /** Called when the member has left the cluster. */
  forget(member: NodeId): void {
    this.#behind.delete(member);
  }
}
