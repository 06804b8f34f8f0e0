import { signal } from "@preact/signals";
import type { Plan, PlanStatus } from "../../../../client/calls/plan-calls.ts";
import { isReached } from "../../../../health/plans/reached.ts";
import { requestJson, Refusal } from "../../../parts/request.ts";
import { refreshNodes } from "../../node/nodes.ts";
import { newest } from "../known.ts";

/** The status of the rebalance in progress. Only operators can read it. */
export const planStatus = signal<PlanStatus | undefined>(undefined);

/** The result of the last rebalance that this page saw in progress. */
export const ended = signal<{ readonly plan: Plan; readonly isDone: boolean } | undefined>(
  undefined,
);

/** The rebalance that this page saw in progress, until it ends. */
const watched = signal<Plan | undefined>(undefined);

/** Whether the user may change members and buckets; undefined until the first response. */
export const isOperator = signal<boolean | undefined>(undefined);

/** Fetches the plan. This also detects the user's role: a user who may not read the plan may not change the cluster. */
export async function refreshPlan(signal?: AbortSignal): Promise<void> {
  try {
    const status = await requestJson<PlanStatus>("v1/plan", { signal: signal ?? null });
    planStatus.value = status;
    isOperator.value = true;
    if (status.plan === null) await end();
    else [watched.value, ended.value] = [status.plan, undefined];
  } catch (error) {
    if (signal?.aborted === true) return;
    planStatus.value = undefined;
    // Other errors, such as the loss of a majority, say nothing about the user's role.
    isOperator.value = !(error instanceof Refusal && error.code === "forbidden");
  }
}

/** A value that changes whenever the plan may have changed. */
export function planVersion(): string {
  const { documentVersion, transfer } = newest.value ?? {};
  return `${documentVersion} ${transfer?.stage}`;
}

async function end(): Promise<void> {
  const plan = watched.value;
  if (plan === undefined) return;
  watched.value = undefined;
  // The cached member list may predate the end of the rebalance.
  await refreshNodes();
  const status = newest.value;
  if (status !== undefined) ended.value = { plan, isDone: isReached(status, plan) };
}
