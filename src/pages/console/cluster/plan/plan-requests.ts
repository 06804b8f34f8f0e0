import type { Plan, PlanGiven, PlanStatus } from "../../../../client/calls/plan-calls.ts";
import { requestJson, Refusal } from "../../../parts/request.ts";
import { refreshNodes } from "../../node/nodes.ts";
import { refreshPlan } from "./current.ts";

/** A change may have to wait until a member that is away cannot act by the former state any more. */
export const CHANGE_PARAMETERS = "timeout=20000";

export interface Preview {
  /** null: nothing would change. */
  readonly plan: Plan | null;
  /** What may be lost, in the node's words; undefined: nothing. */
  readonly stake: string | undefined;
}

/** What a plan would do. Whether something may be lost is one of the things to see. */
export async function previewOf(given: PlanGiven, signal: AbortSignal): Promise<Preview> {
  const post = (more: Partial<PlanGiven>): Promise<PlanStatus> =>
    postPlan({ ...given, ...more, dryRun: true }, signal);
  try {
    return { plan: (await post({})).plan, stake: undefined };
  } catch (error) {
    const stake = stakeIn(error);
    if (stake === undefined || given.dead === undefined) throw error;
    return { plan: (await post({ acceptDataLoss: true })).plan, stake };
  }
}

/** Begins it; it then goes on by itself. */
export async function makePlan(given: PlanGiven): Promise<void> {
  await postPlan(given);
  await Promise.all([refreshNodes(), refreshPlan()]);
}

/** Takes back all that is under way. */
export async function cancelPlan(): Promise<void> {
  await requestJson<PlanStatus>(`v1/plan?${CHANGE_PARAMETERS}`, { method: "DELETE" });
  await Promise.all([refreshNodes(), refreshPlan()]);
}

function stakeIn(error: unknown): string | undefined {
  if (!(error instanceof Refusal) || error.code !== "data-at-stake") return undefined;
  const { detail } = error.problem;
  return typeof detail === "string" ? detail : error.message;
}

function postPlan(given: PlanGiven, signal?: AbortSignal): Promise<PlanStatus> {
  return requestJson<PlanStatus>(`v1/plan?${CHANGE_PARAMETERS}`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(given),
    signal: signal ?? null,
  });
}
