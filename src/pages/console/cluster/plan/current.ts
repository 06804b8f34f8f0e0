import { signal } from "@preact/signals";
import type { Plan, PlanStatus } from "../../../../client/calls/plan-calls.ts";
import { isReached } from "../../../../health/plans/reached.ts";
import { requestJson, Refusal } from "../../../parts/request.ts";
import { refreshNodes } from "../../node/nodes.ts";
import { newest } from "../known.ts";

/** The change that is under way, as only operators see it. */
export const planStatus = signal<PlanStatus | undefined>(undefined);

/** What became of the last change that was seen here under way. */
export const ended = signal<{ readonly plan: Plan; readonly isDone: boolean } | undefined>(
  undefined,
);

/** The last change that was seen here under way, until it has ended. */
const watched = signal<Plan | undefined>(undefined);

/** Whether the user may change members and buckets; undefined: nobody has said yet. */
export const isOperator = signal<boolean | undefined>(undefined);

/** Asks for the plan. Who may not see it may not change the cluster either. */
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
    // Any other refusal, as while most members are away, says nothing about the user.
    isOperator.value = !(error instanceof Refusal && error.code === "forbidden");
  }
}

/** Differs when the plan may have changed. */
export function planVersion(): string {
  const { documentVersion, transfer } = newest.value ?? {};
  return `${documentVersion} ${transfer?.stage}`;
}

async function end(): Promise<void> {
  const plan = watched.value;
  if (plan === undefined) return;
  watched.value = undefined;
  // What is known of the members may be from before the end.
  await refreshNodes();
  const status = newest.value;
  if (status !== undefined) ended.value = { plan, isDone: isReached(status, plan) };
}
