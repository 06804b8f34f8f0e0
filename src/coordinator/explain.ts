import { AllResponses } from "../core/explain/all-responses.ts";
import { explain } from "../core/explain/explanation.ts";
import type { ReadResponse } from "../core/messages/response.ts";
import type { ExplainResult } from "../ports/operations.ts";
import type { Timestamps } from "../ports/timestamps.ts";
import type { Deadline } from "./rounds/deadline.ts";
import { Round, type RoundModules } from "./rounds/round.ts";
import type { Target } from "./target.ts";

interface ExplainModules extends RoundModules {
  readonly timestamps: Timestamps;
}

/**
 * Requests the record from all N replicas and explains those that arrive by the deadline. This is not a read: no quorum
 * backs the result. It repairs nothing, so it shows the replicas as they are.
 */
export async function explainKey(
  target: Target,
  deadline: Deadline,
  modules: ExplainModules,
): Promise<ExplainResult> {
  const { key, preferenceList, extra } = target;
  const { n, r, w } = target.replicas;
  const properties = { ...target.properties, n: n + extra, r: r + extra, w: w + extra };
  const responses = new AllResponses<ReadResponse>(preferenceList);
  const round = new Round<ReadResponse>(
    {
      name: "explain",
      replicas: preferenceList,
      first: preferenceList.length,
      quorum: responses,
      deadline,
      send: (replica, onResponse, span) => replica.read(key, deadline.at, onResponse, span),
    },
    modules,
  );
  await round.run();
  const clock = modules.timestamps.reading();
  return { ...explain({ key, properties, clock, responses: responses.all() }), clock };
}
