import type { KvClient, MemberList, PlanGiven, PlanStatus } from "../../client/client.ts";
import type { RequestOptions } from "../../client/calls/call-options.ts";
import type { ClusterStatus } from "../../client/calls/cluster-status.ts";
import { addressText } from "../../core/address.ts";
import type { MemberChange } from "../../core/layout/member-change.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { CHANGE_MS_MAX } from "../key-options.ts";
import { sentChange } from "../interrupted-change.ts";
import { openClient } from "../open-client.ts";
import { endpointsOf } from "../settings/global-flags.ts";
import type { GlobalFlags } from "../settings/global-flags.ts";
import type { Output } from "../output/output.ts";
import type { Shell } from "../shell.ts";
import { newestOf } from "../../health/progress.ts";
import { waitForRebalance, look } from "../status/wait-for-rebalance.ts";
import { printPlan } from "../plan/show.ts";
import { supportsPlans } from "../../health/plan-support.ts";
import { givenMember } from "./arguments.ts";
import { movesIn, movesOf } from "./moves.ts";
import { showMembers } from "./show.ts";

export interface ChangeFlags extends GlobalFlags {
  readonly dryRun?: boolean;
  readonly timeout?: number;
  readonly wait?: boolean;
}

/** A membership change that an operator can request. */
type Asked = Exclude<MemberChange, { readonly kind: "advance" }>;

interface ChangeMeans {
  readonly flags: ChangeFlags;
  readonly output: Output;
  readonly shell: Shell;
}

/** @returns the exit code */
export async function changeMembers(
  asked: Asked,
  { flags, output, shell }: ChangeMeans,
): Promise<number> {
  const { signal } = shell;
  const endpoints = endpointsOf(flags);
  await using client = await openClient(flags);
  if (flags.dryRun === true) {
    const newest = newestOf(await look(client, endpoints, signal));
    if (newest === undefined) {
      throw new CliError(EXIT.unreachable, "no node responded", "`kv status` shows why.");
    }
    const ask = () => client.makePlan({ ...planOf(asked), dryRun: true }, { signal });
    await showMoves(output, asked, newest, supportsPlans(newest) ? await ask() : undefined);
    return EXIT.ok;
  }
  const deadline = performance.now() + (flags.timeout ?? Infinity);
  const options = { timeoutMs: flags.timeout ?? CHANGE_MS_MAX, signal };
  const begun = await sentChange(make(client, asked, options), "kv member ls");
  const id = asked.kind === "add-member" ? asked.member.id : asked.id;
  await output.note(`the cluster has accepted the change: ${standing(begun, id)}`);
  if (begun.transfer === null || flags.wait !== true) {
    if (begun.transfer !== null) await output.note("`kv status` shows the progress");
    await showMembers(output, begun);
    return EXIT.ok;
  }
  const about = { endpoints, since: begun.documentVersion, deadline, signal };
  const ended = steady(await waitForRebalance(client, output, about));
  const isMember = ended.members.some((member) => member.id === id);
  if (isMember !== (asked.kind === "add-member")) {
    throw new CliError(EXIT.conflict, `${standing(ended, id)}: the change was cancelled`);
  }
  await output.note(standing(ended, id));
  await showMembers(output, ended);
  return EXIT.ok;
}

function make(client: KvClient, asked: Asked, options: RequestOptions): Promise<MemberList> {
  if (asked.kind === "remove-member") return client.removeMember(asked.id, options);
  const { address, id, weight, zone } = asked.member;
  return client.addMember(id, { address: addressText(address), zone, weight }, options);
}

/** The member list from a status in which no rebalance is in progress. */
function steady({ documentVersion, epoch, members }: ClusterStatus): MemberList {
  const all = members.map(({ id, zone, peerAddress }) => ({ id, zone, peerAddress }));
  return {
    documentVersion,
    epoch,
    members: all.map((member) => ({ ...member, state: "member" })),
    transfer: null,
  };
}

function standing({ members }: MemberList, id: string): string {
  const state = members.find((member) => member.id === id)?.state;
  if (state === undefined) return `${id} is not a member, and can be stopped`;
  return state === "member" ? `${id} is a member` : `${id} is ${state}`;
}

function planOf(asked: Asked): PlanGiven {
  return asked.kind === "remove-member"
    ? { leave: [asked.id] }
    : { join: [givenMember(asked.member)] };
}

/** @param preview the nodes' dry run of the plan; undefined if their release does not support plans */
async function showMoves(
  output: Output,
  asked: Asked,
  status: ClusterStatus,
  preview: PlanStatus | undefined,
): Promise<void> {
  const moves = preview === undefined ? movesOf(status, asked) : movesIn(preview);
  await output.list({ moves }, moves, async () => {
    if (preview !== undefined) return printPlan(output, preview.plan);
    if (moves.length === 0) return;
    await output.table(
      ["N", "BUCKETS", "TO", "PARTITIONS"],
      moves.map(({ n, buckets, to, partitions }) => [
        `${n}`,
        buckets.join(", "),
        to,
        `${partitions} of ${status.partitions}`,
      ]),
    );
  });
  await output.note(`${moves.length === 0 ? "nothing would move, and " : ""}nothing was changed`);
}
