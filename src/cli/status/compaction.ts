import { setTimeout as sleep } from "node:timers/promises";
import type { KvClient } from "../../client/client.ts";
import type { CompactionStatus, KeptRecords, MemberCompaction } from "../../core/compaction.ts";
import { durationText } from "../../health/usage-text.ts";
import { sizeText } from "../../core/config/byte-size.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { withConsequence } from "../interrupted-change.ts";
import type { Output } from "../output/output.ts";
import { SILENT_MS_MAX, withRetries, type WaitOptions } from "./wait-for-repair.ts";

const POLL_MS = 500;
const CONTINUES = "The compaction continues in the cluster. Run `kv compact` again to wait for it.";

/** Starts a compaction, and prints its progress until every member has ended it or has stopped reporting. */
export async function compactAndWait(
  admin: Pick<KvClient["admin"], "compactionStatus" | "startCompaction">,
  output: Pick<Output, "note">,
  options: WaitOptions,
): Promise<CompactionStatus> {
  const { deadline, signal } = options;
  try {
    const { members } = await withRetries(() => admin.startCompaction({ signal }), output, options);
    // A member that missed the request is not polled, because it would report an earlier compaction.
    const latest = new Map(
      members.map((member) => [member.node, { member, at: performance.now() }]),
    );
    for (let noted = ""; ;) {
      const all = [...latest.values()].map(({ member }) => member);
      const running = all.filter(isRunning);
      if (running.length === 0) return { members: all };
      const message = running
        .map(({ node, compaction }) => `${node} is ${compaction?.phase}`)
        .join(", ");
      if (performance.now() >= deadline)
        throw new CliError(EXIT.unknown, `--timeout has passed while ${message}`, CONTINUES);
      if (message !== noted) await output.note(message);
      noted = message;
      await sleep(Math.max(0, Math.min(POLL_MS, deadline - performance.now())), undefined, {
        signal,
      });
      const polled = await withRetries(() => admin.compactionStatus({ signal }), output, options);
      const at = performance.now();
      for (const { node } of running) {
        const found = polled.members.find((it) => it.node === node);
        const member = found ?? { node, problem: "it has left the cluster", compaction: null };
        if (member.problem !== null && at - (latest.get(node)?.at ?? 0) < SILENT_MS_MAX) continue;
        const problem =
          member.compaction === null ? (member.problem ?? "it restarted meanwhile") : null;
        latest.set(node, { member: { ...member, problem }, at });
      }
    }
  } catch (error) {
    throw withConsequence(error, CONTINUES);
  }
}

function isRunning({ compaction }: MemberCompaction): boolean {
  return compaction !== null && compaction.phase !== "done";
}

/** One sentence for each distinct problem, with the members that have it. */
export function problemsOf({ members }: CompactionStatus): readonly string[] {
  const all = members.flatMap(({ compaction, node, problem }) =>
    (problem === null ? (compaction?.blockers ?? []) : [problem]).map((text) => ({ node, text })),
  );
  return [...Map.groupBy(all, ({ text }) => text)].map(
    ([text, found]) => `${found.map(({ node }) => node).join(", ")}: ${text}`,
  );
}

export async function printCompaction(
  output: Output,
  { members }: CompactionStatus,
): Promise<void> {
  await output.table(
    ["MEMBER", "COLLECTED", "KEPT", "BEFORE", "AFTER", "FREED"],
    members.map(cellsOf),
  );
  const kept = members.flatMap(({ compaction }) => compaction?.kept ?? []);
  for (const parts of Map.groupBy(kept, ({ bucket, cause }) => `${cause} ${bucket}`).values())
    await output.data(`${output.plain(keptText(parts))}\n`);
}

function cellsOf({ compaction, node }: MemberCompaction): readonly string[] {
  if (compaction === null) return [node, "-", "-", "-", "-", "-"];
  const { bytesAfter: after, bytesBefore: before, collectedRecords, kept } = compaction;
  const freed = before === null || after === null ? null : Math.max(0, before - after);
  const counts = [collectedRecords, sum(kept, "records")].map((count) =>
    count.toLocaleString("en"),
  );
  return [
    node,
    ...counts,
    ...[before, after, freed].map((bytes) => (bytes === null ? "-" : sizeText(bytes))),
  ];
}

/** @param parts one for each member, with the same cause and bucket */
function keptText(parts: readonly KeptRecords[]): string {
  const { bucket, cause } = parts[0] ?? { bucket: null, cause: "age" };
  const inMs = Math.max(...parts.map(({ collectableAtMs }) => collectableAtMs ?? 0)) - Date.now();
  const when = `all can be collected in about ${durationText(inMs)}`;
  const why = {
    age: `they are younger than --forget-after-ms; ${when}`,
    watermark: "the GC watermark has not passed them yet",
    changes: `the change feed of bucket '${bucket}' keeps them for deletesKeptSeconds; ${when}`,
    history: `the history of bucket '${bucket}' keeps them and its replaced versions for historySeconds; ${when}`,
    mirror: `the other site of mirror '${bucket}' has not caught up with them; see \`kv mirror status ${bucket}\``,
  }[cause];
  const records = sum(parts, "records").toLocaleString("en");
  return `Tombstones and expired values kept on all members: ${records} (${sizeText(sum(parts, "bytes"))}), because ${why}.`;
}

function sum(parts: readonly KeptRecords[], field: "bytes" | "records"): number {
  return parts.reduce((total, part) => total + part[field], 0);
}
