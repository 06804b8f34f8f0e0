import { keyName, type KeySet } from "../../load/keys.ts";
import type { Op } from "../../load/template.ts";
import { valueOf } from "./store.ts";

/** Bodies for `POST /v1/batch` with `size` operations each. No key is in two operations. */
export function batchBodies(op: Op, keySet: KeySet, size: number): readonly string[] {
  const value = (key: string): string | undefined => (op === "put" ? valueOf(key) : undefined);
  const count = Math.floor(keySet.count / size);
  return Array.from({ length: count }, (_, batch) => {
    // Neighbouring keys would share storage blocks, which the random keys of single requests do not.
    const keys = Array.from({ length: size }, (__, nth) => keyName(keySet, nth * count + batch));
    return JSON.stringify({ operations: keys.map((key) => ({ op, key, value: value(key) })) });
  });
}
