/** YCSB's records. The load generators name a record `VERSION:NUMBER`: the number selects the key, and both the value. */
import { verifyingSession, type Store } from "../clients/store.ts";
import type { KeySet } from "../load/keys.ts";
import type { LoadResult } from "../load/load.ts";
import { putWithRetries, saturate } from "../load/loops.ts";
import type { Session } from "../load/session.ts";

/** Ten fields of 100 bytes, stored as one value. */
export const RECORD_BYTES = 1_000;
export const CALLERS = 256;
const FAILURES_PRINTED_MAX = 5;
const FAILURE_CHARS_MAX = 300;

export function recordsOf(megabytes: number): KeySet {
  return { prefix: "loaded:", count: (megabytes * 1e6) / RECORD_BYTES };
}

/** Scatters inserts and hot keys over the key space, as YCSB does. The factor is odd, so no two numbers collide. */
export function keyOf(name: string): string {
  return `user${Math.imul(Number(name.slice(name.indexOf(":") + 1)), 0x9e3779b1) >>> 0}`;
}

/** A read fails unless it returns the named version of the record. */
export function recordSession(store: Store): Session {
  let failures = 0;
  const byName: Store = {
    get: (name) => store.get(keyOf(name)),
    put: (name, value) => store.put(keyOf(name), value),
    close: () => store.close(),
  };
  const onFailure = (why: string): void => {
    if (failures++ < FAILURES_PRINTED_MAX) console.error(why.slice(0, FAILURE_CHARS_MAX));
  };
  return verifyingSession(byName, onFailure, RECORD_BYTES);
}

/** Writes each record once. The latency of a write includes its retries. */
export function writeAll(session: Session, keySet: KeySet): Promise<LoadResult> {
  const send: Session["send"] = (_op, name) => putWithRetries(session, name).then(() => undefined);
  return visitAll({ ...session, send }, keySet, 0);
}

/** @throws unless every record has its value */
export async function verifyAll(session: Session, keySet: KeySet): Promise<void> {
  const { errors } = await visitAll(session, keySet, 1);
  if (errors > 0)
    throw new Error(`${errors} of ${keySet.count} records are missing, wrong or unreadable`);
}

function visitAll(session: Session, keySet: KeySet, getShare: number): Promise<LoadResult> {
  const until = (requests: number): boolean => requests === keySet.count;
  return saturate(session, {
    keySet,
    keys: "apart",
    getShare,
    connections: CALLERS,
    seconds: Infinity,
    until,
  });
}
