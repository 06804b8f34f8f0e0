import { gzipSync } from "node:zlib";
import type { Command } from "commander";
import { collectBundle, type BundleEntry } from "../../debug/collect-bundle.ts";
import { fileTime, intoNewFile } from "../../debug/new-file.ts";
import { tarOf } from "../../debug/tar.ts";
import { EXIT } from "../../exit-code.ts";
import { wholeNumber } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { openClient } from "../../open-client.ts";
import type { Output } from "../../output/output.ts";
import { endpointsOf, type GlobalFlags } from "../../settings/global-flags.ts";
import type { Shell } from "../../shell.ts";

interface BundleFlags extends GlobalFlags {
  readonly timeout: number;
  readonly file?: string;
}

export function addDebugBundle(group: KvCommand, shell: Shell): void {
  group
    .command("bundle")
    .summary("collect status, options, metrics and recent events in one archive")
    .description(
      "Saves the status, options, metrics, background jobs and recent log lines of every node in -e as a .tar.gz " +
        "file, for a bug report. It has no secrets, tokens, keys or values, but it does name hosts, paths, " +
        "buckets and users. Exit code 0: it covers every node. 9: it was saved, but lacks something, as printed. " +
        "8: no endpoint responded.",
    )
    .option("--file <FILE>", "the file to create; default: kv-debug-TIME.tar.gz")
    .option("--timeout <MS>", "timeout for each request", wholeNumber, 10_000)
    .examples("kv debug bundle -e 127.0.0.1:7080,127.0.0.1:7081,127.0.0.1:7082")
    .run(async (output, _flags: unknown, self: Command) => {
      const flags = self.optsWithGlobals<BundleFlags>();
      await using client = await openClient(flags);
      const shared = { client, signal: shell.signal, timeoutMs: flags.timeout };
      const targets = endpointsOf(flags).map((endpoint) => ({ ...shared, endpoint }));
      const folder = `kv-debug-${fileTime()}`;
      const file = flags.file ?? `${folder}.tar.gz`;
      const { entries } = await intoNewFile(file, async () => {
        const { entries, files } = await collectBundle(targets);
        return { entries, content: gzipSync(tarOf(folder, files)) };
      });
      const complete = entries.every(({ collected }) => collected === "all");
      const all = { file, complete, nodes: entries };
      await output.list(all, [all], () => printEntries(output, entries));
      await output.note(`saved ${file}${complete ? "" : ", which is incomplete"}`);
      return complete ? EXIT.ok : EXIT.checkFailed;
    });
}

function printEntries(output: Output, entries: readonly BundleEntry[]): Promise<void> {
  return output.table(
    ["NODE", "ENDPOINT", "COLLECTED", ""],
    entries.map(({ node, endpoint, collected, problems }) => [
      node ?? "-",
      endpoint ?? "-",
      collected,
      problems.join("; "),
    ]),
  );
}
