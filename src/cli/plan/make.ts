import type { RequestOptions } from "../../client/calls/call-options.ts";
import type {
  ClusterStatus,
  KvClient,
  Plan,
  PlanRequest,
  PlanStatus,
} from "../../client/client.ts";
import { toConfirm } from "../../health/plans/confirming.ts";
import { weakenedBuckets } from "../../health/plans/lost-guarantees.ts";
import { isReached } from "../../health/plans/reached.ts";
import { canChange } from "../../health/removal-advice.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { CHANGE_MS_MAX } from "../key-options.ts";
import { queryStatuses, waitForRebalance } from "../status/wait-for-rebalance.ts";
import { sentChange } from "../interrupted-change.ts";
import { openClient } from "../open-client.ts";
import type { Output, Terminal } from "../output/output.ts";
import { queryNode } from "../query-node.ts";
import { endpointsOf, type GlobalFlags } from "../settings/global-flags.ts";
import { showPlan } from "./show.ts";

export interface ChangeFlags extends GlobalFlags {
  readonly dryRun?: boolean;
  readonly timeout?: number;
  readonly wait?: boolean;
}

export interface PlanFlags extends ChangeFlags {
  readonly yes?: boolean;
}

export interface PlanContext extends Terminal {
  readonly flags: PlanFlags;
}

/** Previews a plan, checks that it is confirmed, and applies it. @returns the exit code */
export async function makePlan(
  spec: PlanRequest,
  { flags, output, shell }: PlanContext,
): Promise<number> {
  const options = { timeoutMs: flags.timeout ?? CHANGE_MS_MAX, signal: shell.signal };
  const deadline = performance.now() + (flags.timeout ?? Infinity);
  await using client = await openClient(flags);
  const preview = await queryNode(client.admin.makePlan({ ...spec, dryRun: true }, options));
  const isDry = flags.dryRun === true;
  // JSON output has only one document: the preview or the applied plan.
  if (isDry || !output.forPrograms) await showPlan(output, preview);
  await warnOfLowerN(client, output, { plan: preview.plan, ...options });
  if (isDry) {
    await warnIfRefused(output, await queryStatuses(client, endpointsOf(flags), shell.signal));
    const nothing = preview.plan === null ? "nothing would move, and " : "";
    await output.note(`${nothing}nothing was changed`);
    return EXIT.ok;
  }
  checkConfirmed(spec, flags);
  const begun = await sentChange(client.admin.makePlan(spec, options), "kv plan show");
  if (output.forPrograms) await showPlan(output, begun);
  if (begun.plan === null) {
    await output.note("the cluster is already in that state, and no rebalance is in progress");
    return EXIT.ok;
  }
  return await waitForPlan(client, begun, { flags, output, shell }, deadline);
}

/** Reports that the rebalance has started and, with `--wait`, waits for its end. @returns the exit code */
export async function waitForPlan(
  client: KvClient,
  begun: PlanStatus,
  { flags, output, shell }: PlanContext,
  deadline: number,
): Promise<number> {
  await output.note(
    "the rebalance has started and continues in the background; `kv plan cancel` cancels it until it ends",
  );
  if (flags.wait !== true) {
    await output.note("`kv plan show` shows its progress");
    return EXIT.ok;
  }
  const about = {
    endpoints: endpointsOf(flags),
    since: begun.documentVersion,
    deadline,
    signal: shell.signal,
    isBrief: !output.forPrograms,
  };
  const ended = await waitForRebalance(client, output, about);
  if (begun.plan !== null && !isReached(ended, begun.plan)) {
    const advice = "`kv plan show` and `kv member ls` show the current state.";
    throw new CliError(EXIT.conflict, "the plan was cancelled or changed in the meantime", advice);
  }
  const left = begun.plan?.leave ?? [];
  const stop = left.length === 0 ? "" : `; ${left.join(", ")} can be stopped`;
  await output.note(`the change is complete${stop}`);
  return EXIT.ok;
}

/** A dry run needs only one node, whereas the members must agree on the change itself. */
export async function warnIfRefused(
  output: Output,
  statuses: readonly ClusterStatus[],
): Promise<void> {
  if (statuses.length === 0 || statuses.some(canChange)) return;
  await output.warn("this change would be refused now: too few members are up; see `kv status`");
}

export async function warnOfLowerN(
  client: KvClient,
  output: Output,
  { plan, ...options }: { readonly plan: Plan | null } & RequestOptions,
): Promise<void> {
  if (plan === null || !plan.holdings.some(({ n, nextN }) => nextN < n)) return;
  const { buckets } = await client.admin.buckets(options);
  for (const { name, lost, isAvailabilityOnly } of weakenedBuckets(plan, buckets)) {
    const effect = isAvailabilityOnly ? "lowers the availability of" : "weakens";
    await output.warn(`this ${effect} bucket '${name}'. ${lost.join(" ")}`);
  }
}

function checkConfirmed(spec: PlanRequest, { yes = false }: PlanFlags): void {
  const confirmed = yes ? undefined : toConfirm(spec);
  if (confirmed === undefined) return;
  const { advice, what } = confirmed;
  throw new CliError(EXIT.usage, what, `${advice} To confirm, add --yes.`.trimStart());
}
