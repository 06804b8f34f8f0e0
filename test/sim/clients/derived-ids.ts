import { CANONICAL_ID_PREFIX } from "../../../src/core/attempts/derived-id.ts";
import { KvError } from "../../../src/core/errors.ts";
import { mayLoseCopies } from "../scenario/scenario.ts";
import type { World } from "../world/world.ts";

// Writes with an `Idempotency-Key`, as the HTTP API passes them on: the id has a prefix, and every attempt calls itself
// the first.

/** The id of the write with this unique name. */
export function writeIdFor({ rng, scenario }: World, name: string): string {
  const { derivedIdShare = 0 } = scenario;
  const isDerived =
    derivedIdShare > 0 && rng.fork("derived ids").fork(name).fraction() < derivedIdShare;
  return isDerived ? CANONICAL_ID_PREFIX + name : name;
}

export function isDerivedId(writeId: string | undefined): boolean {
  return writeId?.startsWith(CANONICAL_ID_PREFIX) === true;
}

/**
 * Calls `send` with the attempt number that the node gets. Where replicas lose their write histories, the guarantees
 * need `KV-Attempt` beside the key (docs/reference/consistency.md#retries).
 */
export function sendAttempt<T>(
  { scenario, sometimes }: World,
  { attempt, writeId }: { readonly attempt: number; readonly writeId: string },
  send: (attempt: number) => Promise<T>,
): Promise<T> {
  if (attempt === 1 || !isDerivedId(writeId) || mayLoseCopies(scenario)) return send(attempt);
  sometimes.note("a write was repeated without an attempt number");
  return send(1).catch((error: unknown) => {
    // Only a transaction's rejection covers the earlier attempts, which the client knows that it has made.
    if (!(error instanceof KvError) || error.data.index !== undefined) throw error;
    throw new KvError(error.code, error.message, { ...error.data, outcome: "unknown" });
  });
}
