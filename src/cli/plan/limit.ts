import type { Command } from "commander";
import { byteRate, sizeText } from "../../core/config/byte-size.ts";
import { hasCode } from "../../core/errors.ts";
import { TRANSFER_LIMITS } from "../../core/limits/transfer-limit.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { sentChange } from "../interrupted-change.ts";
import { addTimeout, CHANGE_MS_MAX, flagParser } from "../key-options.ts";
import type { KvCommand } from "../kv-command.ts";
import { openClient } from "../open-client.ts";
import type { Shell } from "../shell.ts";
import type { PlanFlags } from "./make.ts";
import { planFlags } from "./options.ts";

/** Bytes per second. */
type Rate = number | "default";

export function addLimit(group: KvCommand, shell: Shell): void {
  const command = group
    .command("limit")
    .summary("show or change the rate limit for copying data")
    .description(
      "Shows or sets how many bytes per second each member may receive in a rebalance or resync. A new limit also " +
        "applies to copies in progress. It overrides --resync-bytes-per-second on all members, and survives restarts.",
    )
    .argument("[RATE]", "bytes per second, such as 50MiB; default removes the override", parseRate)
    .examples("kv plan limit", "kv plan limit 50MiB", "kv plan limit default");
  addTimeout(command);
  command.run(async (output, rate: Rate | undefined, _flags: unknown, self: Command) => {
    const flags = planFlags<PlanFlags>(self);
    await using client = await openClient(flags);
    const { signal } = shell;
    const options = { timeoutMs: flags.timeout ?? CHANGE_MS_MAX, signal };
    const request =
      rate === undefined
        ? client.admin.transferLimit({ timeoutMs: flags.timeout, signal })
        : sentChange(
            client.admin.setTransferLimit(rate === "default" ? null : rate, options),
            "kv plan limit",
          );
    const limit = await request.catch(explainOlderRelease);
    const text =
      limit.bytesPerSecond === null
        ? "default: each member uses its --resync-bytes-per-second"
        : `${sizeText(limit.bytesPerSecond)}/s per member`;
    await output.list(limit, [limit], () => output.data(`${text}\n`));
    return EXIT.ok;
  });
}

function parseRate(text: string): Rate {
  return text === "default" ? text : flagParser(byteRate(TRANSFER_LIMITS))(text);
}

function explainOlderRelease(error: unknown): never {
  if (!hasCode(error, "route-not-found")) throw error;
  throw new CliError(
    EXIT.conflict,
    "the endpoint is a proxy, or a node with a release before 0.7.0",
    "Pass an upgraded node with -e, or restart the receiving node with --resync-bytes-per-second.",
  );
}
