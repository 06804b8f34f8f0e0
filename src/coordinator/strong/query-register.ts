import { acceptorsNeeded } from "../../core/buckets/quorum-sizes.ts";
import { RegisterQuorum } from "../../core/quorum/register-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { Round } from "../engine/round.ts";
import { readPhase, type Found } from "../quorum/read-phases.ts";
import type { WriteBackPlan } from "../quorum/read-repair.ts";

/** `w` replicas must agree, at least a majority. */
export type RegisterPlan = Omit<WriteBackPlan, "r">;

/**
 * Queries what the replicas of a register have accepted, until `w` agree or no longer can. Writes nothing. A further
 * replica is queried when one fails, lags or disagrees.
 */
export function registerRound(
  plan: RegisterPlan,
  smallOnly?: boolean,
  earlier?: RegisterQuorum,
): Round<RecordKey, Found, RegisterQuorum> {
  const { key, opContext, preferenceList: replicas, until } = plan;
  const first = acceptorsNeeded(plan);
  const quorum = new RegisterQuorum({ replicas, needed: first }, earlier);
  const phase = readPhase(smallOnly);
  return new Round({ phase, item: key, sharedKey: key, replicas, first, quorum, opContext, until });
}
