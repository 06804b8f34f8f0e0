import { setTimeout as sleep } from "node:timers/promises";
import type { KvClient } from "../../client/client.ts";
import type { MemberConvergence, RepairStatus } from "../../core/convergence.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { withConsequence } from "../interrupted-change.ts";
import type { Output } from "../output/output.ts";

/** The interval doubles, because equal replicas are done almost at once. */
const POLL_MS_MIN = 100;
const POLL_MS_MAX = 1_000;
/** A busy member may miss a few polls. After this long without a report, its repair counts as failed. */
const SILENT_MS_MAX = 15_000;
/** A member that is catching up or briefly slow makes its peers' comparisons fail, so they get another attempt. */
const ATTEMPTS_MAX = 3;
const RETRY_MS = 500;
const CONTINUES =
  "The repair continues in the cluster. `kv status` shows which members are verified.";

interface WaitOptions {
  /** On the clock of `performance.now()`. */
  readonly deadline: number;
  readonly signal: AbortSignal;
}

/**
 * Starts a repair and prints its progress until every member has ended it.
 * @returns a status in which only members that have completed this repair are `verified`
 */
export async function repairAndWait(
  client: KvClient,
  output: Output,
  options: WaitOptions,
): Promise<RepairStatus> {
  const repaired = new Map<string, number>();
  const accumulate = (member: MemberConvergence): MemberConvergence => {
    const { node, repair } = member;
    if (repair === null) return member;
    const repairedKeys = (repaired.get(node) ?? 0) + repair.repairedKeys;
    repaired.set(node, repairedKeys);
    return { ...member, repair: { ...repair, repairedKeys } };
  };
  try {
    for (let attempt = 1; ; attempt++) {
      const members = (await repairOnce(client, output, options)).members.map(accumulate);
      const mayRetry = attempt < ATTEMPTS_MAX && members.every(({ repair }) => repair !== null);
      if (!mayRetry || members.every(({ state }) => state === "verified")) return { members };
      await output.note(
        `some members are not verified; starting attempt ${attempt + 1} of ${ATTEMPTS_MAX}`,
      );
      await sleep(RETRY_MS, undefined, { signal: options.signal });
    }
  } catch (error) {
    throw withConsequence(error, CONTINUES);
  }
}

async function repairOnce(
  client: KvClient,
  output: Output,
  { deadline, signal }: WaitOptions,
): Promise<RepairStatus> {
  let { members } = await client.admin.startRepair({ signal });
  const accepted = members.filter(({ repair }) => repair !== null);
  const reportedAt = new Map(accepted.map(({ node }) => [node, performance.now()]));
  // The first result counts: later reports describe the background rounds that follow the repair.
  const results = new Map<string, MemberConvergence>();
  let noted = "";
  for (let pollMs = POLL_MS_MIN; ; pollMs = Math.min(2 * pollMs, POLL_MS_MAX)) {
    const now = performance.now();
    for (const member of members.filter(({ node }) => !results.has(node))) {
      const at = reportedAt.get(member.node);
      const result = at === undefined ? missed(member) : resultOf(member, now - at);
      if (result !== undefined) results.set(member.node, result);
      else if (member.state !== "unknown") reportedAt.set(member.node, now);
    }
    const pending = members.filter(({ node }) => !results.has(node));
    if (pending.length === 0)
      return { members: members.flatMap(({ node }) => results.get(node) ?? []) };
    const message = `repairing: ${pending.map(progressText).join(", ")}`;
    if (now >= deadline)
      throw new CliError(EXIT.unknown, `--timeout has passed while ${message}`, CONTINUES);
    if (message !== noted) await output.note(message);
    noted = message;
    await sleep(Math.min(pollMs, deadline - now), undefined, { signal });
    ({ members } = await client.admin.repairStatus({ signal }));
  }
}

/** Whatever a member reports without having accepted the request may predate it. */
function missed(member: MemberConvergence): MemberConvergence {
  if (member.state === "unknown") return member;
  return { ...member, state: "unverified", reason: "it joined during the repair", repair: null };
}

/** undefined while the member's repair may still be running. */
function resultOf(member: MemberConvergence, silentMs: number): MemberConvergence | undefined {
  const { repair, state } = member;
  if (state === "unknown") return silentMs < SILENT_MS_MAX ? undefined : member;
  if (repair === null)
    return { ...member, state: "unverified", reason: "it restarted during the repair" };
  return repair.running ? undefined : member;
}

function progressText({ node, repair }: MemberConvergence): string {
  if (repair === null) return `${node} is not responding`;
  const percent = Math.floor((100 * repair.done) / Math.max(1, repair.total));
  const keys = repair.repairedKeys === 0 ? "" : ` (${repairedText(repair.repairedKeys)})`;
  return `${node} ${percent}%${keys}`;
}

export function repairedText(keys: number): string {
  return `${keys.toLocaleString("en")} ${keys === 1 ? "key" : "keys"} repaired`;
}
