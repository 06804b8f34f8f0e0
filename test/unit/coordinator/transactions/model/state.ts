// The registers and transactions of `transaction-model.ts`.

export type Key = 0 | 1 | 2;
/** The number of the transaction that wrote it; 0 is no value. */
export type Value = number;
export type Intent = { readonly id: string; readonly placedAt: number } & (
  | { readonly kind: "pending"; readonly primary: Key; readonly staged: Value | undefined }
  | { readonly kind: "ticket" }
  | { readonly kind: "committed"; readonly timestamp: number; readonly secondaries: Key[] }
);

/** Linearizable, as ../../../node/maintenance/tombstone-gc/register-model.ts shows. */
export interface Register {
  readonly value: Value;
  readonly timestamp: number;
  readonly intents: readonly Intent[];
  /** The write history: by write id, the commit's timestamp or the rejection. */
  readonly recent: ReadonlyMap<number, number | "rejected">;
}
export type Site = Record<Key, Register> & { isFrozen?: true };

export interface AttemptPlan {
  readonly name: string;
  /** In lock order. */
  readonly keys: Key[];
  readonly anchor: Key;
  readonly isParallel: boolean;
}

export interface LockStep {
  readonly key: Key;
  readonly id: string;
  readonly primary: Key;
  readonly isAnchor: boolean;
  readonly isTicket: boolean;
}

export interface Transaction {
  readonly writeId: number;
  readonly beganAt: number;
  readonly checks: ReadonlyMap<Key, Value>;
  readonly writes: ReadonlyMap<Key, Value>;
  isRetried?: boolean;
  validatedAt?: number;
  committedAt?: number;
  end?: "acknowledged" | "rejected" | "too old" | "id reused";
}

export const KEYS: readonly Key[] = [0, 1, 2];
export const EMPTY: Register = { value: 0, timestamp: 0, intents: [], recent: new Map() };
export const PATIENCE = 15;

export const nameOf = (id: string): string => id.slice(0, id.indexOf("/") + 1);
export const locksOf = ({ intents }: Register) => intents.filter((it) => it.kind === "pending");
export const intentOf = ({ intents }: Register, id: string): Intent | undefined =>
  intents.find((it) => it.id.startsWith(id));

/** Replaces or removes the one intent that an attempt may have on a key. */
export function withIntent(register: Register, id: string, intent?: Intent): Register {
  const others = register.intents.filter((it) => nameOf(it.id) !== nameOf(id));
  return { ...register, intents: intent ? [...others, intent] : others };
}
