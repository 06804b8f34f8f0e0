import type { Reading } from "../../../../client/responses/reading.ts";
import { sendRequest } from "../../../parts/request.ts";
import { base64urlOf } from "../names/byte-text.ts";
import { pause } from "../pause.ts";
import type { KeyAddress } from "./read-key.ts";

/** How long the node keeps a question open. */
const WAIT_MS = 25_000;
/** Nobody reads faster, and a key may change a thousand times a second. */
const REST_MS = 1_000;
/** After a failure. Whatever it is, it is told by the next thing that somebody does here. */
const PATIENCE_MS = 10_000;

/** @returns whether the key holds something else by now; false: nobody wants to know any more */
export async function watchKey(
  { bucket, key }: KeyAddress,
  known: Reading,
  signal: AbortSignal,
): Promise<boolean> {
  const headers = known.kind === "absent" ? {} : { "If-None-Match": known.etag ?? "" };
  const path = `v1/kv64/${bucket}/${base64urlOf(key)}?wait&timeout=${WAIT_MS}`;
  // Of a key without a value it is news that it has one.
  const quiet = known.kind === "absent" ? 404 : 304;
  await pause(REST_MS, signal);
  while (!signal.aborted) {
    try {
      const { status } = await sendRequest(path, { method: "HEAD", headers, signal, fine: [404] });
      if (status !== quiet) return true;
    } catch {
      await pause(PATIENCE_MS, signal);
    }
  }
  return false;
}
