import { KvError } from "../../core/errors.ts";
import type { SequencerAction } from "../../core/messages/sequencer.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { clientWriteOf, PLAIN_ATTEMPT } from "../../core/version/client-write.ts";
import { forward } from "../forwarding/forward.ts";
import { proposingOrder } from "../engine/replica-order.ts";
import type { RegisterPlan } from "./query-register.ts";
import type { ProtocolModules } from "../protocol.ts";

interface ConfirmPlan extends RegisterPlan {
  /**
   * true, the default: the proposer takes W, a majority, from its own cluster configuration. false: it uses `w`, for a
   * repair that asks for more replicas than a majority.
   */
  readonly usesBucketW?: boolean;
}

export interface RegisterRead {
  readonly record: KvRecord | undefined;
  readonly needed: number;
  readonly acked: number;
}

/**
 * The slow path of a `strong` read, for when the replicas disagree or the value may have expired: reads the register
 * through the key's proposer. If a majority agrees by the time the read gets the key's lock, that is the result.
 * Otherwise the proposer makes a no-op proposal, after which a majority agrees.
 *
 * @param action `repair` forces a proposal
 * @throws KvError `read-unconfirmed`
 */
export async function confirmRegister(
  { key, preferenceList, extra, w, opContext, usesBucketW = true }: ConfirmPlan,
  modules: ProtocolModules,
  action: Exclude<SequencerAction, "write"> = "read",
): Promise<RegisterRead> {
  // The read travels as a forwarded write without content. The proposer responds as it does to a failed condition: with
  // `unmet` and the register's record.
  const replicas = proposingOrder(modules.replicas, preferenceList);
  const request = {
    key,
    write: clientWriteOf(modules.generateWriteId(), {}, PLAIN_ATTEMPT),
    attempt: 1,
    preferenceList,
    extra,
    w,
    opContext,
    action,
    step: undefined,
    mode: "strong",
    usesBucketW,
    arrival: undefined,
  } as const;
  try {
    const found = await forward(request, replicas, modules);
    if (found.kind !== "unmet")
      throw new KvError(
        "internal",
        "the read failed because the replica that ran it unexpectedly reported a write",
      );
    const { record, acked } = found;
    return { record, needed: w, acked };
  } catch (error) {
    if (!(error instanceof KvError) || error.code === "internal") throw error;
    const { needed = w, acked = 0 } = error.data;
    throw new KvError("read-unconfirmed", error.message, { needed, acked }, { cause: error });
  }
}
