import type { CursorTokens } from "../../core/listing/cursor-tokens.ts";
import type { ListRequest, ListResult, ReadResult } from "../../ports/operations.ts";
import type { Admission } from "../admission/admission.ts";
import { readValues } from "../batching/read-values.ts";
import type { ReadValuesModules } from "../batching/read-values.ts";
import type { Listings } from "./listings.ts";

/** A page ends before the key that would bring its values to more, unless that is its first one. */
const VALUES_BYTES_MAX = 4 * 1024 * 1024;

interface ListValuesModules extends ReadValuesModules {
  readonly admission: Pick<Admission, "timeoutMs">;
  readonly cursors: CursorTokens;
  readonly listings: Pick<Listings, "list">;
}

/**
 * A page of keys with what they hold. The keys are listed first, and then read like any others. What does not fit, or
 * cannot be read in time, is left to the next page.
 *
 * @throws KvError when not even the first key could be read
 */
export async function listValues(
  request: ListRequest,
  modules: ListValuesModules,
): Promise<ListResult> {
  const { admission, clock, cursors, listings } = modules;
  const { bucket, r, session, requestId, traceparent } = request;
  const begun = clock.now();
  const timeoutMs = admission.timeoutMs(request.timeoutMs);
  const listed = await listings.list(request);
  const results = await readValues(
    listed.keys.map((key) => ({ kind: "read", bucket, key, r, session, requestId, traceparent })),
    { bytesMax: VALUES_BYTES_MAX, lastBatchAt: begun + timeoutMs / 2, endsAt: begun + timeoutMs },
    modules,
  );
  const keys = listed.keys.filter((_, at) => hasValue(results[at]));
  const values = results.filter(hasValue);
  const acked = Math.min(listed.quorum.acked, ...values.map(({ quorum }) => quorum.acked));
  const last = results.length < listed.keys.length ? listed.keys[results.length - 1] : undefined;
  const cursor = last === undefined ? listed.cursor : cursors.tokenOf(request, last);
  return { keys, values, cursor, session: listed.session, quorum: { ...listed.quorum, acked } };
}

function hasValue(result: ReadResult | undefined): boolean {
  if (result === undefined) return false;
  const { version, expired, siblings } = result;
  return siblings.length > 1 || (version?.content !== undefined && !expired);
}
