import { KvError } from "../../core/errors.ts";
import type { Found, ReadResult } from "../responses/reading.ts";
import { mergeSiblings } from "./merge.ts";
import { stampOf } from "./origin.ts";
import { countsOf, emptyState, type CrdtType, type State } from "./state.ts";
import { CONTENT_TYPES, decode, FormError } from "./stored-form.ts";

/** One value of a key. */
export type StoredValue = Pick<Found, "value" | "contentType" | "version"> &
  Partial<Pick<Found, "expiresAt">>;

/** What a read, a listing, a watch or a change feed returns for a key. */
export type StoredValues =
  | { readonly kind: "absent" }
  | ({ readonly kind: "value" } & StoredValue)
  | { readonly kind: "siblings"; readonly siblings: readonly StoredValue[] };

export interface MergedContent {
  readonly type: CrdtType;
  /** In order. In a set, only the items matter. */
  readonly counts: ReadonlyMap<string, number>;
}

export function valuesOf(stored: StoredValues): readonly StoredValue[] {
  if (stored.kind === "absent") return [];
  return stored.kind === "value" ? [stored] : stored.siblings;
}

/** @throws KvError `bucket-mode-unfit` */
export function checkMode(bucket: string, { context }: ReadResult): void {
  if (context !== undefined) return;
  const detail = `bucket '${bucket}' keeps a single version of each key, but sets and counts need mode siblings`;
  throw new KvError("bucket-mode-unfit", detail);
}

/** @throws FormError; KvError `upgrade-incomplete` if a value has no version */
export function stateOf(type: CrdtType, values: readonly StoredValue[]): State {
  const siblings = values.map(({ value, version }) => {
    const written = decode(type, value);
    const stamp = stampOf(version);
    if (stamp !== undefined) return { ...written, stamp };
    throw new KvError(
      "upgrade-incomplete",
      "the response lacks the value's version, without which a set or map of counts cannot be changed: upgrade all nodes to 0.13.0 or later, and let proxies pass the header KV-Version",
    );
  });
  return mergeSiblings(emptyState(type), siblings);
}

/** A single value needs no version, so this also works for listings and older nodes. @throws FormError */
export function contentOf(type: CrdtType, values: readonly StoredValue[]): Map<string, number> {
  const [only, ...others] = values;
  if (only === undefined || others.length > 0) return countsOf(stateOf(type, values));
  const { state, change } = decode(type, only.value);
  return countsOf(state, change);
}

/** For tools that show any key. @returns undefined unless all its values are valid, and of one of the two types */
export function mergedContentOf(stored: StoredValues): MergedContent | undefined {
  const values = valuesOf(stored);
  const type = (["set", "counts"] as const).find(
    (each) => values[0]?.contentType === CONTENT_TYPES[each],
  );
  if (type === undefined) return undefined;
  try {
    return { type, counts: contentOf(type, values) };
  } catch (error) {
    if (error instanceof FormError) return undefined;
    throw error;
  }
}
