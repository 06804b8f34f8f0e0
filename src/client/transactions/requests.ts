import { jsonOf } from "../../core/encoding/json-fields.ts";
import { utf8 } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX } from "../../core/version/strong/intent.ts";
import { readingOf } from "../responses/batch-results.ts";
import type { Absent, Found } from "../responses/reading.ts";
import {
  isJsonObject,
  refusalOf,
  textOf,
  type HttpResponse,
  type JsonObject,
  type Refusal,
} from "../responses/response.ts";
import { overwritesOf } from "../calls/write-call.ts";
import type { Call, KeyUse } from "../sending/call.ts";
import type { Sender } from "../sending/sender.ts";
import { textBytes } from "../text-bytes.ts";
import { wireKey, wireOperation, type Address, type Operation } from "./operations.ts";

export interface TransactionResult {
  readonly writeId: string;
  /** The new ETag of every key that was written. undefined if there was none. */
  readonly etag: string | undefined;
  readonly fencingToken: number | undefined;
  readonly attempts: number;
}

export type Limits = Pick<Call<unknown>, "timeoutMs" | "signal" | "sharedStart">;

export async function commit(
  operations: readonly Operation[],
  { writeId, isRetry, ...limits }: Limits & { writeId: string; isRetry?: boolean | undefined },
  sender: Sender,
): Promise<TransactionResult> {
  if (operations.length === 0)
    return { writeId, etag: undefined, fencingToken: undefined, attempts: 0 };
  const bytes = operations.reduce((sum, { write }) => sum + (write?.value?.length ?? 0), 0);
  // Checked locally: a node rejects an oversized body before reading all of it, and that response can get lost.
  if (bytes > TRANSACTION_BYTES_MAX) {
    const detail = `the values have ${bytes} bytes, but at most ${TRANSACTION_BYTES_MAX} are allowed`;
    throw new KvError("batch-too-large", detail);
  }
  const { value, attempts } = await sender.performOnKey({
    ...callOf(operations, { operations: operations.map(wireOperation) }),
    ...limits,
    target: "/v1/transaction",
    routedBy: likelyPrimaries(operations).map(({ path }) => path),
    // Checks alone change nothing, so their outcome is never unknown.
    ...(operations.some(({ write }) => write) && { writeId, isRetry }),
    interpret: (response) => {
      const { writeId: id, etag, fencingToken: token } = resultOf(response);
      if (typeof id !== "string") return explainedRefusal(response);
      const fencingToken = typeof token === "number" ? token : undefined;
      return { value: { writeId, etag: textOf(etag), fencingToken } };
    },
  });
  return { ...value, attempts };
}

/** A node commits on a counter if there is one, and otherwise prefers a key that was read, or whose proposer it is. */
function likelyPrimaries(operations: readonly Operation[]): readonly Operation[] {
  const written = operations.filter(({ write }) => write !== undefined);
  const counters = written.filter(
    ({ check, write }) => write?.op === "increment" && check === undefined,
  );
  const read = written.filter(({ check }) => typeof check?.etag === "string");
  return counters.length > 0 ? counters : [...read, ...written].slice(0, 1);
}

export async function readAtomically(
  addresses: readonly Address[],
  limits: Limits,
  sender: Sender,
): Promise<readonly (Found | Absent)[]> {
  if (addresses.length === 0) return [];
  const distinct = [...new Map(addresses.map((address) => [address.path, address])).values()];
  const { value } = await sender.performOnKey({
    ...callOf(distinct, { keys: distinct.map(wireKey) }),
    ...limits,
    target: "/v1/transaction/read",
    interpret: (response) => {
      const { results } = resultOf(response);
      const byPath = new Map(distinct.map(({ path }, at) => [path, Object(results)[at]]));
      const entries = addresses.map(({ path }) => entryOf(byPath.get(path)));
      const isValid = entries.every((entry) => entry !== undefined);
      return isValid ? { value: entries } : explainedRefusal(response);
    },
  });
  return value;
}

function callOf(operations: readonly Operation[], body: object) {
  const keys = operations.map(useOf);
  if (keys.length > TRANSACTION_KEYS_MAX) {
    const detail = `there are ${keys.length} keys, but at most ${TRANSACTION_KEYS_MAX} are allowed`;
    throw new KvError("batch-too-large", detail);
  }
  // A node must be able to tell a first attempt from a retry that is not marked. Retries overwrite the number.
  const headers = { "content-type": "application/json", "kv-attempt": "1" };
  const bytes = textBytes(JSON.stringify(body));
  return { method: "POST", headers, body: bytes, keys, writeId: undefined } as const;
}

function useOf({ bucket, path, check, write }: Operation): KeyUse & { readonly bucket: string } {
  if (write === undefined) return { bucket, path, access: "read" };
  // Even an unconditional put is never repeated before the key's next write, because that would write other keys too.
  const overwrites = overwritesOf({ ifMatch: check?.etag ?? undefined }, true);
  return { bucket, path, access: "write", ...(write.op !== "increment" && { overwrites }) };
}

function resultOf({ status, body }: HttpResponse): JsonObject {
  const json = status === 200 ? jsonOf(body) : undefined;
  return isJsonObject(json) ? json : {};
}

function entryOf(result: unknown): Found | Absent | undefined {
  if (!isJsonObject(result)) return undefined;
  const entry = readingOf(result, { bytesOf: utf8, timeOf: (time) => time });
  return entry?.kind === "siblings" ? undefined : entry;
}

function explainedRefusal(response: HttpResponse): Refusal {
  const refusal = refusalOf(response);
  const { code, data } = refusal.error;
  if (code !== "route-not-found") return refusal;
  const detail =
    "this endpoint does not forward transactions: add /v1/transaction and /v1/transaction/read to the proxy's routes";
  return { ...refusal, error: new KvError(code, detail, data, { cause: refusal.error }) };
}
