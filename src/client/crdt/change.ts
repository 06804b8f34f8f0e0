import { base64url, latin1, utf8 } from "../../core/encoding/bytes.ts";
import { digestOfBytes } from "../../core/encoding/hash.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import {
  UPDATE_HOOKS,
  type Merge,
  type PutOptions,
  type UpdateOptions,
} from "../calls/call-options.ts";
import { targetOf } from "../calls/target.ts";
import type { ReadResult } from "../responses/reading.ts";
import { applyEdit, type Edit } from "./edit.ts";
import { checkMode, contentOf, stateOf, valuesOf, type StoredValue } from "./read.ts";
import { countsOf, newestOf, type CrdtType, type State } from "./state.ts";
import { CONTENT_TYPES, encode } from "./stored-form.ts";
import type { SentPut, UnknownPuts } from "./unknown-puts.ts";

type Key = string | Uint8Array;

/** 48 bits are plenty, because an id is compared only with those of the key's latest changes. */
const ID_BYTES = 6;

export interface ChangeModules {
  readonly client: {
    put(key: Key, value: string, options: PutOptions): Promise<unknown>;
    update(key: Key, merge: Merge, options: UpdateOptions): Promise<unknown>;
  };
  readonly unknownPuts: UnknownPuts;
  readonly mintWriteId: () => string;
}

export interface ChangeCall {
  readonly type: CrdtType;
  readonly key: Key;
  readonly edit: Edit;
  /**
   * Identifies the change, but not its put. Nodes take all writes with one id for the same, and may discard any of
   * them, whereas a call that reads the key again stores another value.
   */
  readonly writeId: string;
  /** The earlier read to which a removal applies. */
  readonly seen: readonly StoredValue[] | undefined;
  readonly options: UpdateOptions & { readonly bucket: string };
}

/** Reads the key, and writes it with the change. @returns the counts as written */
export async function performChange(
  call: ChangeCall,
  { client, unknownPuts, mintWriteId }: ChangeModules,
): Promise<Map<string, number>> {
  const { type, key, edit, options } = call;
  const id = changeIdOf(call);
  const name = `${targetOf(key, options.bucket, {})} ${id}`;
  const earlier = unknownPuts.get(name);
  if (earlier !== undefined && (await resend(call, earlier, client))) {
    unknownPuts.delete(name);
    return contentOf(type, [{ value: utf8(earlier.value), contentType: undefined }]);
  }
  let counts = new Map<string, number>();
  let value: string | undefined;
  let sent: SentPut | undefined;
  const onRead = (reading: ReadResult): void => {
    checkMode(options.bucket, reading);
    const state = stateOf(type, valuesOf(reading));
    const seen = call.seen && seenStateOf(call.seen, { reading, state });
    const isNeeded = reading.kind !== "absent" || edit.kind === "add" || seen !== undefined;
    const written = isNeeded ? applyEdit(state, edit, { id, seen }) : undefined;
    counts = countsOf(state, written?.change);
    value = written && encode(written);
  };
  const onPut = ({ context = "", contentType, ttlSeconds }: PutOptions): PutOptions => {
    const same = { writeId: mintWriteId(), context, contentType, ttlSeconds };
    sent = { value: value ?? "", options: same };
    return same;
  };
  try {
    const own = { contentType: CONTENT_TYPES[type], [UPDATE_HOOKS]: { onRead, onPut } };
    await client.update(key, () => value, { ...options, ...own });
  } catch (error) {
    const isUnapplied = error instanceof KvError && error.outcome === "not-applied";
    if (sent !== undefined && !isUnapplied) unknownPuts.set(name, sent);
    throw error;
  }
  return counts;
}

/** @returns false if the nodes do not have the put, and take it only after a new read */
async function resend(
  { key, options: { bucket, w, durability, session, timeoutMs, signal } }: ChangeCall,
  { value, options }: SentPut,
  client: ChangeModules["client"],
): Promise<boolean> {
  try {
    const shared = { bucket, w, durability, session, timeoutMs, signal };
    await client.put(key, value, { ...shared, ...options, isRetry: true });
    return true;
  } catch (error) {
    if (hasCode(error, "too-many-siblings", "context-invalid")) return false;
    throw error;
  }
}

/**
 * The state of an earlier read, unless the key has since been deleted or has expired: merging it would then bring its
 * items back. A single replica may instead just have missed that value, and must still get the removal.
 */
function seenStateOf(
  values: readonly StoredValue[],
  { reading, state }: { readonly reading: ReadResult; readonly state: State },
): State | undefined {
  const seen = stateOf(state.type, values);
  const isOver =
    reading.kind === "absent"
      ? reading.deleted || values.every(({ expiresAt = "" }) => Date.parse(expiresAt) <= Date.now())
      : reading.quorum.needed > 1 && (state.createdAt ?? 0) > newestOf(seen);
  return isOver ? undefined : seen;
}

/** Includes the edit, so that a write id that is reused for other items makes another change. */
function changeIdOf({ writeId, edit }: ChangeCall): string {
  const amounts = edit.kind === "clear" ? [] : [...edit.amounts];
  const sorted = amounts.toSorted(([a], [b]) => (a < b ? -1 : 1));
  const digest = digestOfBytes(utf8(JSON.stringify([writeId, edit.kind, sorted])));
  return base64url(latin1(digest.slice(0, ID_BYTES)));
}
