import type { KeyExplanation } from "../../../../client/responses/key-explanation.ts";
import { isRepairing, repairOf } from "../../../../health/key/repair.ts";
import { sendRequest, requestJson } from "../../../parts/request.ts";
import { base64urlOf } from "../names/byte-text.ts";
import type { KeyAddress } from "../value/read-key.ts";

/** How often, and at what interval, it looks whether a repair in the background has ended. */
const LOOKS_MAX = 20;
const LOOK_EVERY_MS = 150;

/** If a replica hangs, the look takes all of it. */
const LOOK_TIMEOUT_MS = 3_000;

/** What each replica holds. @throws Refusal `forbidden`: only operators may know */
export function explainKey(address: KeyAddress, signal?: AbortSignal): Promise<KeyExplanation> {
  return requestJson(`${pathOf(address)}?explain&timeout=${LOOK_TIMEOUT_MS}`, {
    signal: signal ?? null,
  });
}

/** Makes the replicas that answer hold the same. @returns what they hold then */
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
  for (let looks = 1; ; looks += 1) {
    const after = await explainKey(address);
    if (!isRepairing(after) || looks === LOOKS_MAX) return after;
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
  }
}

function pathOf({ bucket, key }: KeyAddress): string {
  return `v1/kv64/${bucket}/${base64urlOf(key)}`;
}
