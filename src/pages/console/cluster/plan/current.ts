import { signal } from "@preact/signals";
import type { Plan, PlanStatus } from "../../../../client/calls/plan-calls.ts";
import { isReached } from "../../../../health/plans/reached.ts";
import { requestJson } from "../../../parts/request.ts";
import { refreshNodes } from "../../node/nodes.ts";
import { newest } from "../known.ts";
import { isOperator } from "../../node/user.ts";

/** The status of the rebalance in progress. Only operators can read it. */
export const planStatus = signal<PlanStatus | undefined>(undefined);

/** The result of the last rebalance that this page saw in progress. */
export const ended = signal<{ readonly plan: Plan; readonly isDone: boolean } | undefined>(
  undefined,
);

/** The rebalance that this page saw in progress, until it ends. */
const watched = signal<Plan | undefined>(undefined);

/** Fetches the plan if the user may read it. */
export async function refreshPlan(signal?: AbortSignal): Promise<void> {
  if (!isOperator.value) {
    planStatus.value = undefined;
    return;
  }
  try {
    const status = await requestJson<PlanStatus>("v1/plan", { signal: signal ?? null });
    planStatus.value = status;
    if (status.plan === null) await end();
    else [watched.value, ended.value] = [status.plan, undefined];
  } catch {
    if (signal?.aborted === true) return;
    planStatus.value = undefined;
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
