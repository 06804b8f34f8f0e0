import { acceptorsNeeded } from "../../core/buckets/quorum-sizes.ts";
import type { NodeId } from "../../core/ids.ts";
import { RegisterQuorum } from "../../core/quorum/register-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Deadline } from "../engine/deadline.ts";
import { Round } from "../engine/round.ts";
import { readPhase, type Found } from "../quorum/read-phases.ts";

export interface RegisterPlan {
  readonly key: RecordKey;
  readonly preferenceList: readonly NodeId[];
  readonly extra: number;
  /** Replicas that must agree, at least a majority. */
  readonly w: number;
  readonly deadline: Deadline;
  /** When the round times out. Default: at the deadline. */
  readonly until?: Instant;
}

/**
 * Queries what the replicas of a register have accepted, until `w` agree or no longer can. Writes nothing. A further
 * replica is queried when one fails, lags or disagrees.
 */
export function registerRound(
  plan: RegisterPlan,
  smallOnly?: boolean,
  earlier?: RegisterQuorum,
): Round<RecordKey, Found, RegisterQuorum> {
  const { key, deadline, preferenceList: replicas, until } = plan;
  const first = acceptorsNeeded(plan);
  const quorum = new RegisterQuorum({ replicas, needed: first }, earlier);
  const phase = readPhase(smallOnly);
  return new Round({ phase, item: key, sharedKey: key, replicas, first, quorum, deadline, until });
}
