import type { Operation } from "../../../src/test-bench/checker/history.ts";

/**
 * The writes of which an attempt went to a node whose cluster was not finalised at 0.8.0. Until then, nodes know only a
 * key's last 16 write ids, and a retried write may take effect twice or late (docs/reference/limits.md).
 */
export class UnguardedWrites {
  readonly #identities = new Set<string | undefined>();

  add(identity: string): void {
    this.#identities.add(identity);
  }

  /** The history for the checkers, in which each attempt of such a write may take effect on its own. */
  applyTo(operations: readonly Operation[]): readonly Operation[] {
    const attempts = new Map<string | undefined, number>();
    const isUnguarded = ({ kind, version }: Operation): boolean =>
      kind !== "get" && this.#identities.has(version);
    for (const { version, outcome } of operations.filter(isUnguarded)) {
      if (outcome !== "not-applied") attempts.set(version, (attempts.get(version) ?? 0) + 1);
    }
    return operations.flatMap((operation) => {
      if (!isUnguarded(operation) || (attempts.get(operation.version) ?? 0) < 2) return [operation];
      const attempt = { ...operation, mode: undefined };
      return operation.outcome === "not-applied" ? [attempt] : [attempt, ...ownEffectsOf(attempt)];
    });
  }
}

function ownEffectsOf(attempt: Operation): readonly Operation[] {
  const { kind, expires, outcome, condition, causality } = attempt;
  const open: Operation = {
    ...attempt,
    outcome: "unknown",
    end: undefined,
    timestamp: undefined,
    expiresAt: undefined,
    found: undefined,
  };
  // An attempt without overlapping quorums need not find the others.
  const unchecked = { ...open, r: 1, w: 1 };
  // A register may have been found empty because of this attempt, without any response that names it.
  const mayEmpty = outcome === "unknown" && (kind === "delete" || expires === true);
  const isHidden = mayEmpty && condition?.version === undefined && causality === undefined;
  return isHidden ? [unchecked, { ...open, version: undefined }] : [unchecked];
}
