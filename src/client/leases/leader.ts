import { equalBytes } from "../../core/encoding/bytes.ts";
import { readable, type HasValue } from "../responses/readable.ts";
import type { ReadResult } from "../responses/reading.ts";
import { tokenOf } from "../../core/version/strong/lease-label.ts";

/** The holder of a leadership or a lock. */
export interface Leader extends HasValue {
  readonly value: Uint8Array;
  /** Its fencing token. undefined if it took the key without this client, for example over plain HTTP. */
  readonly token: number | undefined;
}

export function leaderOf(reading: ReadResult): Leader | undefined {
  if (reading.kind !== "value") return undefined;
  return readable<Leader>({ value: reading.value, token: tokenOf(reading) });
}

/** A renewal changes the key, but not its leader. */
export function isSameLeader(one: Leader | undefined, other: Leader | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  return one.token === other.token && equalBytes(one.value, other.value);
}
