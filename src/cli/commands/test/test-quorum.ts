import type { Command } from "commander";
import type { QuorumChoice } from "../../../client/calls/call-options.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { addKeyArgument, keyOf, quorum, QUORUMS, type KeyFlags } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";

/** The default timeout of each request. If a replica hangs, an inspection takes this long. */
const TIMEOUT_MS = 3_000;

interface QuorumFlags extends KeyFlags {
  readonly prefix?: string;
  readonly r?: QuorumChoice;
  readonly w?: QuorumChoice;
}

export function addTestQuorum(group: KvCommand, shell: Shell): void {
  const command = group
    .command("quorum")
    .summary("check which replicas agree, and whether R and W can be met")
    .description(
      "Shows which replicas of a key agree, are stale or are unreachable, and whether R and W can be met. " +
        "Without a key or prefix, it checks the quorums of all partitions. It writes nothing. Exit code 9: a " +
        "replica is stale or unhealthy. 5: R or W cannot be met.",
    );
  addKeyArgument(command, "[KEY]")
    .option(
      "--prefix <PREFIX>",
      "check the keys with this prefix, usually not deleted or expired ones; '' for all",
    )
    .option("-r, --r <COUNT>", `R, except in strong buckets: ${QUORUMS}`, quorum)
    .option("-w, --w <COUNT>", `W, except in strong buckets: ${QUORUMS}`, quorum)
    .examples(
      "kv test quorum                   # can every partition be read and written?",
      "kv test quorum greeting",
      "kv test quorum greeting --r all --w 1",
      "kv test quorum --prefix user/ -b profiles -o jsonl",
    )
    .run(async (output, text: string | undefined, _flags: unknown, self: Command) => {
      const flags = self.optsWithGlobals<QuorumFlags>();
      const { bucket, keyEncoding, r, w, timeout: timeoutMs = TIMEOUT_MS } = flags;
      if (text !== undefined && flags.prefix !== undefined) {
        throw new CliError(EXIT.usage, "give a KEY or --prefix, not both");
      }
      const [key, prefix] = [text, flags.prefix].map((word) =>
        word === undefined ? undefined : keyOf(word, keyEncoding),
      );
      const { checkQuorum } = await import("../../quorum/check-quorum.ts");
      const request = { bucket, key, prefix, r, w };
      return checkQuorum(output, {
        ...request,
        connection: flags,
        timeoutMs,
        signal: shell.signal,
      });
    });
}
