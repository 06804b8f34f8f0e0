import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import { ACTIVITY_SECONDS, type Activity } from "../../ports/debug.ts";
import { queryJson, type Target } from "../debug/query.ts";
import { seconds } from "../debug/seconds.ts";
import { EXIT } from "../exit-code.ts";
import type { KvCommand } from "../kv-command.ts";
import { openClient } from "../open-client.ts";
import { canPaint } from "../output/colors.ts";
import type { Output } from "../output/output.ts";
import { endpointsOf, type GlobalFlags } from "../settings/global-flags.ts";
import { write, type Shell } from "../shell.ts";
import { causeOf } from "../status/examine.ts";
import { overviewOf, type Missing, type Overview } from "../top/overview.ts";
import { screenOf } from "../top/screen.ts";

/** How long a node may take beyond the interval. A hung node delays each refresh by this much. */
const RESPONSE_MS_MAX = 3_000;
const CLEAR_SCREEN = "\u001B[H\u001B[J";

interface TopFlags extends GlobalFlags {
  readonly seconds: number;
  readonly once?: boolean;
}

export function addTop(program: KvCommand, shell: Shell): void {
  program
    .command("top")
    .summary("watch request rates, latency, slow replicas and hot keys")
    .description(
      "For operators: shows the request rates, replica latencies and hottest keys of the nodes in -e, until " +
        "Ctrl-C.",
    )
    .option("--seconds <SECONDS>", "the length of each measurement", seconds, ACTIVITY_SECONDS)
    .option("--once", "print one measurement and exit; -o json implies it")
    .examples(
      "kv top -e 127.0.0.1:7080,127.0.0.1:7081,127.0.0.1:7082",
      "kv top --once --seconds 10",
      "kv top -o json                  # one measurement; -o jsonl prints a line for each",
    )
    .run(async (output, _flags: unknown, self: Command) => {
      const flags = self.optsWithGlobals<TopFlags>();
      const { signal } = shell;
      const isOnce = flags.once === true || output.format === "json";
      const intervalMs = flags.seconds * 1_000;
      await using client = await openClient(flags);
      const shared = { client, signal, timeoutMs: intervalMs + RESPONSE_MS_MAX };
      const targets = endpointsOf(flags).map((endpoint) => ({ ...shared, endpoint }));
      for (let isFirst = true; ; isFirst = false) {
        const { overview, errors } = await measure(targets, flags.seconds);
        if (isOnce) signal.throwIfAborted();
        // Ctrl-C is the normal way to end it.
        if (signal.aborted) return EXIT.ok;
        const isEmpty = overview.nodes.length === 0;
        // Later on, an outage is something to watch and no reason to exit.
        if (isEmpty && isFirst) throw errors[0];
        await print(overview, { output, shell, isOnce });
        if (isOnce) return errors.length === 0 ? EXIT.ok : EXIT.checkFailed;
        // An interruption is handled by the next measurement, which then ends at once.
        if (isEmpty) await sleep(intervalMs, undefined, { signal }).catch(() => undefined);
      }
    });
}

async function measure(
  targets: readonly Target[],
  duration: number,
): Promise<{ readonly overview: Overview; readonly errors: readonly unknown[] }> {
  const path = `/v1/debug/activity?seconds=${duration}`;
  const results = await Promise.allSettled(
    targets.map((target) => queryJson<Activity>(target, path, "hotKeys")),
  );
  const activities: Activity[] = [];
  const missing: Missing[] = [];
  const errors: unknown[] = [];
  for (const [at, result] of results.entries()) {
    if (result.status === "fulfilled") activities.push(result.value);
    else {
      errors.push(result.reason);
      const endpoint = targets[at]?.endpoint ?? "";
      missing.push({ endpoint, problem: causeOf(result.reason, endpoint) });
    }
  }
  return { overview: overviewOf(activities, missing), errors };
}

function print(
  overview: Overview,
  { output, shell, isOnce }: { output: Output; shell: Shell; isOnce: boolean },
): Promise<void> {
  if (output.forPrograms) {
    const indent = output.format === "json" ? 2 : 0;
    const text = JSON.stringify(overview, (_, value) => jsonValue(value, overview), indent);
    return output.piece(`${text}\n`);
  }
  // Read each time, because the window may have been resized. A terminal of unknown size reports 0.
  const { isTTY = false, columns, rows } = shell.stdout;
  const lines = screenOf(overview, columns || Infinity);
  if (isOnce) return output.piece(`${lines.join("\n")}\n`);
  if (!isTTY || !canPaint(shell.env)) return output.piece(`${lines.join("\n")}\n\n`);
  const visible = lines.slice(0, (rows || Infinity) - 1);
  return write(shell.stdout, `${CLEAR_SCREEN}${visible.join("\n")}\n`);
}

/** JSON has no Infinity, so a percentile above the histogram's range is given as its highest bound, as in Prometheus. */
function jsonValue(value: unknown, { longestMs }: Overview): unknown {
  if (typeof value !== "number") return value ?? null;
  return value === Infinity ? longestMs : Math.round(value * 100) / 100;
}
