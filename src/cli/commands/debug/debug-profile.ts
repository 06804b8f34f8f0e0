import type { HeapProfiler, Profiler } from "node:inspector";
import { Argument, type Command } from "commander";
import type { ClusterStatus } from "../../../client/client.ts";
import { sizeText } from "../../../core/config/byte-size.ts";
import { PROFILE_KINDS, PROFILE_SECONDS, type ProfileKind } from "../../../ports/debug.ts";
import { fileTime, intoNewFile } from "../../debug/new-file.ts";
import { summariseCpu, summariseHeap, type ProfileSummary } from "../../debug/profile-summary.ts";
import { queryJson, type Target } from "../../debug/query.ts";
import { seconds } from "../../debug/seconds.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import type { KvCommand } from "../../kv-command.ts";
import { openClient } from "../../open-client.ts";
import type { Output } from "../../output/output.ts";
import { endpointsOf, type GlobalFlags } from "../../settings/global-flags.ts";
import type { Shell } from "../../shell.ts";

/** How long a node may take beyond the recording. A node that needs profiling is often slow. */
const RESPONSE_MS_MAX = 30_000;

interface ProfileFlags extends GlobalFlags {
  readonly seconds: number;
  readonly file?: string;
}

interface Recorded {
  readonly content: string;
  readonly summary: ProfileSummary;
}

export function addDebugProfile(group: KvCommand, shell: Shell): void {
  group
    .command("profile")
    .summary("record a CPU or heap profile of one node")
    .description(
      "Profiles the node in -e while it keeps serving, saves a file for Chrome DevTools, and prints the top " +
        "functions. heap shows the memory that was allocated during the recording and is still in use.",
    )
    .addArgument(new Argument("<KIND>", "what to profile").choices(PROFILE_KINDS))
    .option("--seconds <SECONDS>", "how long to record", seconds, PROFILE_SECONDS)
    .option("--file <FILE>", "the file to create; default: NODE-TIME.cpuprofile or .heapprofile")
    .examples(
      "kv debug profile cpu -e 127.0.0.1:7081",
      "kv debug profile heap --seconds 300 --file leak.heapprofile",
    )
    .run(async (output, kind: ProfileKind, _flags: unknown, self: Command) => {
      const flags = self.optsWithGlobals<ProfileFlags>();
      const endpoint = onlyEndpoint(flags);
      await using client = await openClient(flags);
      const target = { client, endpoint, signal: shell.signal, timeoutMs: RESPONSE_MS_MAX };
      const { node } = await queryJson<ClusterStatus>(target, "/v1/cluster", "node");
      const file = flags.file ?? `${node.replaceAll(/[^\w-]/g, "_")}-${fileTime()}.${kind}profile`;
      const { summary } = await intoNewFile(file, async () => {
        await output.note(`recording a ${kind} profile of ${node} for ${flags.seconds} s`);
        const startedAt = performance.now();
        const recorded = await record(target, kind, flags.seconds);
        const tookSeconds = (performance.now() - startedAt) / 1_000;
        if (tookSeconds < flags.seconds - 1) {
          await output.warn(`${node} is stopping: recorded only ${tookSeconds.toFixed(1)} s`);
        }
        return recorded;
      });
      const all = { node, kind, file, ...summary };
      await output.list(all, [all], () => printSummary(output, summary));
      const panel = kind === "cpu" ? "Performance" : "Memory";
      await output.note(`saved ${file}; load it in the ${panel} panel of Chrome DevTools`);
      return EXIT.ok;
    });
}

function onlyEndpoint(flags: GlobalFlags): string {
  const [endpoint = "", ...others] = endpointsOf(flags);
  if (others.length === 0) return endpoint;
  throw new CliError(
    EXIT.usage,
    `a profile covers one node, but there are ${others.length + 1} endpoints`,
    `Choose one, for example: -e ${endpoint}`,
  );
}

async function record(node: Target, kind: ProfileKind, duration: number): Promise<Recorded> {
  const target = { ...node, timeoutMs: duration * 1_000 + RESPONSE_MS_MAX };
  const path = `/v1/debug/${kind}-profile?seconds=${duration}`;
  if (kind === "cpu") {
    const profile = await queryJson<Profiler.Profile>(target, path, "nodes");
    return { content: JSON.stringify(profile), summary: summariseCpu(profile) };
  }
  const profile = await queryJson<HeapProfiler.SamplingHeapProfile>(target, path, "head");
  return { content: JSON.stringify(profile), summary: summariseHeap(profile) };
}

async function printSummary(
  output: Output,
  { unit, total, functions }: ProfileSummary,
): Promise<void> {
  const amount = (value: number): string => (unit === "ms" ? `${value} ms` : sizeText(value));
  const meaning =
    unit === "ms"
      ? `The main thread was busy for ${amount(total)}.`
      : `About ${amount(total)} allocated during the recording is still in use.`;
  await output.data(`${meaning}\n`);
  if (functions.length === 0) return;
  await output.data("\n");
  await output.table(
    ["SELF", "SHARE", "FUNCTION", "LOCATION", "CALLED FROM"],
    functions.map(({ self, name, location, callers }) => [
      amount(self),
      `${Math.round((100 * self) / Math.max(1, total))}%`,
      name,
      location ?? "-",
      callers.join(" < "),
    ]),
  );
}
