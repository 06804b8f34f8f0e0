import { acceptorsNeeded } from "../../core/buckets/quorum-sizes.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import type { NodeId } from "../../core/ids.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import { RegisterQuorum } from "../../core/quorum/register-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Deadline } from "../rounds/deadline.ts";
import { queryOrder, Round, type RoundEnd, type RoundModules } from "../rounds/round.ts";

export interface RegisterPlan {
  readonly key: RecordKey;
  readonly preferenceList: readonly NodeId[];
  readonly extra: number;
  /** Replicas that must agree, at least a majority. */
  readonly w: number;
  readonly deadline: Deadline;
}

interface RegisterQuery {
  readonly quorum: RegisterQuorum;
  readonly end: RoundEnd;
  /** Why replicas failed, as in `Round`. */
  readonly failures: string;
}

/** Queries what the replicas of a register have accepted, until `w` agree or no longer can. Writes nothing. */
export async function queryRegister(
  plan: RegisterPlan,
  modules: RoundModules,
): Promise<RegisterQuery> {
  const { key, deadline } = plan;
  const needed = acceptorsNeeded(plan);
  const replicas = queryOrder(modules.replicas, plan.preferenceList);
  const quorum = new RegisterQuorum({ replicas, needed });
  let sent = 0;
  const round = new Round<ReadResponse | DigestResponse>(
    {
      name: "read",
      replicas,
      first: needed,
      quorum,
      deadline,
      send: (replica, onResponse, span) => {
        sent += 1;
        // `classify` reports a replica that disagrees as failed, which makes the round query another one.
        const handleResponse = (response: ReplicaResponse<ReadResponse | DigestResponse>): void =>
          onResponse(quorum.classify(response));
        // Only the first replica sends the record, and the rest of the quorum a digest. A further replica is queried
        // when one fails, lags or disagrees. It sends the record too, because the first one's may be missing or
        // outvoted.
        if (sent === 1 || sent > needed) replica.read(key, deadline.at, handleResponse, span);
        else replica.digest(key, deadline.at, handleResponse, span);
      },
    },
    modules,
  );
  const end = await round.run();
  return { quorum, end, failures: round.failures };
}
