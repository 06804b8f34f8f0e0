import type { KeyExplanation } from "../../../../client/responses/key-explanation.ts";
import { isRepairing, repairOf } from "../../../../health/key/repair.ts";
import { sendRequest, requestJson } from "../../../parts/request.ts";
import { base64urlOf } from "../names/byte-text.ts";
import type { KeyAddress } from "../value/read-key.ts";

/** How many times, and at what interval, to check whether a background repair has finished. */
const CHECKS_MAX = 20;
const POLL_INTERVAL_MS = 150;

/** The timeout of each check. A hung replica makes the check take this long. */
const EXPLAIN_TIMEOUT_MS = 3_000;

/**
 * Fetches each replica's record of a key.
 *
 * @throws Refusal `forbidden` unless the user is an operator
 */
export function explainKey(address: KeyAddress, signal?: AbortSignal): Promise<KeyExplanation> {
  return requestJson(`${pathOf(address)}?explain&timeout=${EXPLAIN_TIMEOUT_MS}`, {
    signal: signal ?? null,
  });
}

/**
 * Repairs the key on all replicas that respond.
 *
 * @returns the state of the replicas afterwards
 */
export async function repairKey(
  address: KeyAddress,
  before: KeyExplanation,
): Promise<KeyExplanation> {
  const repair = repairOf(before);
  if (repair.kind === "read") {
    await sendRequest(`${pathOf(address)}?r=${repair.r}`, { method: "HEAD", fine: [404] });
  } else if (repair.kind === "propose") {
    const headers = { "If-Match": '"none"' };
    await sendRequest(pathOf(address), { method: "PUT", body: "", headers, fine: [412] });
  }
  for (let checks = 1; ; checks += 1) {
    const after = await explainKey(address);
    if (!isRepairing(after) || checks === CHECKS_MAX) return after;
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
}

function pathOf({ bucket, key }: KeyAddress): string {
  return `v1/kv64/${bucket}/${base64urlOf(key)}`;
}
