// A checker for the history of one `strong` key: some order of its operations must explain their results, agree with
// real time, and keep each client's call order. It is the search of Wing and Gong, with that extra constraint.

export type State = string | undefined;

export interface Operation {
  readonly name: string;
  readonly client: number;
  /** The ranks of its call and of its end among all events. */
  readonly nth: number;
  readonly endedAt: number;
  /** It failed with the outcome `unknown` or was aborted, so it may take effect later, or never. */
  readonly isOptional: boolean;
  /** `function`: a write whose function awaits something. `update`: one whose function does not. */
  readonly kind: "read" | "write" | "update" | "function" | "increment";
  /** It has sent a write that the nodes acknowledged. */
  readonly hasWritten: boolean;
  /** @returns the next state, or false if the operation's result rules this one out */
  readonly apply: (state: State) => State | false;
}

/** What the manual's section "Call order" guarantees. */
function mustPrecede(first: Operation, second: Operation, all: readonly Operation[]): boolean {
  if (!first.isOptional && first.endedAt < second.nth) return true;
  if (first.client !== second.client || first.nth >= second.nth) return false;
  if (first.isOptional) return first.kind !== "increment" && second.hasWritten;
  if (second.kind === "read") return first.kind !== "read" && !awaitsFunction(first, all);
  return first.kind !== "increment" || second.kind !== "increment";
}

/** Its own, or that of the client's earlier call, behind which it waits. */
function awaitsFunction({ kind, client, nth }: Operation, all: readonly Operation[]): boolean {
  const isAhead = (other: Operation): boolean =>
    other.kind === "function" && other.client === client && other.nth < nth && other.endedAt > nth;
  return kind === "function" || (kind === "update" && all.some(isAhead));
}

export function isLinearizable(operations: readonly Operation[]): boolean {
  const bitOf = (at: number): bigint => 1n << BigInt(at);
  const maskOf = (test: (operation: Operation) => boolean): bigint =>
    operations.reduce((mask, each, at) => (test(each) ? mask | bitOf(at) : mask), 0n);
  const required = maskOf(({ isOptional }) => !isOptional);
  const earlier = operations.map((second) =>
    maskOf((first) => mustPrecede(first, second, operations)),
  );
  const seen = new Set<string>();
  const search = (done: bigint, state: State): boolean => {
    if ((done & required) === required) return true;
    if (seen.has(`${done} ${state}`)) return false;
    seen.add(`${done} ${state}`);
    return operations.some(({ apply }, at) => {
      const before = earlier[at] ?? 0n;
      if ((done & bitOf(at)) !== 0n || (before & required & ~done) !== 0n) return false;
      const next = apply(state);
      // The optional operations that had to come first and have not, never take effect.
      return next !== false && search(done | before | bitOf(at), next);
    });
  };
  return search(0n, undefined);
}
