import type { Plan, PlanStatus } from "../../client/client.ts";
import type { Output } from "../output/output.ts";
import { plannedText } from "../../health/plans/planned-text.ts";
import { percentOf, unevenNotes } from "../../health/plans/uneven.ts";

const BUCKETS_NAMED = 4;

/** Prints a current or previewed plan: its changes, and what each member stores now and afterwards. */
export async function showPlan(
  output: Output,
  status: PlanStatus,
  about: object = {},
): Promise<void> {
  const { plan } = status;
  const lines = plan === null ? [] : linesOf(plan);
  await output.list({ ...status, ...about }, lines, () => printPlan(output, plan));
}

/** @param plan null if no rebalance is in progress */
export async function printPlan(output: Output, plan: Plan | null): Promise<void> {
  if (plan === null) return;
  await output.data(`${output.plain(plannedText(plan))}\n\n`);
  await output.table(HEAD, rowsOf(plan));
  for (const note of unevenNotes(plan)) await output.data(`\n${output.plain(note)}\n`);
}

/** `-o jsonl`: one line for each N and member. */
function linesOf({ holdings }: Plan): readonly object[] {
  return holdings.flatMap(({ members, ...size }) =>
    members.map((member) => ({ ...size, ...member })),
  );
}

const HEAD = ["N", "BUCKETS", "MEMBER", "ZONE", "WEIGHT", "PARTITIONS", "AFTERWARDS", "TO COPY"];

function rowsOf({ holdings, to }: Plan): readonly (readonly string[])[] {
  const places = new Map(to.map((member) => [member.id, member]));
  return holdings.flatMap(({ buckets, members, n, nextN }) =>
    members.map(({ id, next, now, toCopy }) => {
      const place = places.get(id);
      return [
        n === nextN ? `${n}` : `${n} to ${nextN}`,
        namesOf(buckets),
        id,
        place?.zone ?? "-",
        place === undefined ? "-" : `${place.weight}`,
        shareOf(now),
        shareOf(next),
        toCopy === 0 ? "-" : `${toCopy}`,
      ];
    }),
  );
}

function namesOf(buckets: readonly string[]): string {
  const others = buckets.length - BUCKETS_NAMED;
  const names = buckets.slice(0, BUCKETS_NAMED).join(", ");
  return others > 0 ? `${names} and ${others} more` : names;
}

/** Partitions, and the share of all keys that lie in them. */
function shareOf(partitions: number): string {
  return partitions === 0 ? "-" : `${partitions} (${percentOf(partitions)})`;
}
