import { rm, writeFile } from "node:fs/promises";
import { resolve } from "node:path";
import process from "node:process";
import { Option } from "commander";
import type { OptionTexts } from "../../core/config/parse-config.ts";
import type { RunningNode } from "../../node/main.ts";
import { DevParent } from "../dev/parent.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import { readText } from "../files/read-text.ts";
import type { KvCommand } from "../kv-command.ts";
import { bundleOptions, FORMER_SECRET_FILE } from "../provision/bundle.ts";
import { addOptionTable, parseConfigFile, parseServeOptions } from "../serve-options.ts";
import type { Shell } from "../shell.ts";

export function addServe(program: KvCommand, shell: Shell): void {
  const command = program
    .command("serve")
    .argument("[BUNDLE]", "a node's directory from `kv init`; --data defaults to BUNDLE/data")
    .summary("run one node")
    .description(
      "Runs one node. SIGTERM or SIGINT drains and stops it, and a second one stops it immediately. A flag " +
        "overrides its variable, which overrides the bundle or the --config file (JSON, with keys such as " +
        "peerListen).",
    )
    .option("--config <FILE>", "JSON file of options (KV_CONFIG)")
    .addOption(new Option("--as-worker").hideHelp());
  addOptionTable(command);
  command
    .examples(
      "kv serve prod/n1",
      `kv serve --id n1 --listen 127.0.0.1:7080 --peer-listen 127.0.0.1:7180 --data data/n1 \\
  --peers n1=127.0.0.1:7180,n2=127.0.0.1:7181,n3=127.0.0.1:7182`,
    )
    .run(async (_output, bundle: string | undefined, flags: Record<string, unknown>) => {
      const entries = new Map(Object.entries(flags));
      if (entries.has("asWorker")) return serveAsWorker(shell);
      const configFile = entries.get("config") ?? shell.env["KV_CONFIG"];
      const file = await fileOptions(bundle, configFile);
      const config = parseServeOptions({ flags: entries, env: shell.env, file });
      // Loaded here, so that the other commands start without a storage engine.
      const { startNode } = await import("../../node/main.ts");
      // An IPC channel means that a parent started this process: `kv dev`, or an unrelated program.
      const dev = process.channel === undefined ? undefined : new DevParent();
      const bundleFormerFile = bundle && resolve(bundle, FORMER_SECRET_FILE);
      const node = await startNode(
        { ...config, bundleFormerFile },
        dev,
        shell.mainFile,
        shell.signal,
      );
      const { pidFile } = config;
      // Written only after a successful start: until then, the file might belong to another process.
      if (pidFile !== undefined) await writePidFile(pidFile, node);
      dev?.serving();
      try {
        await runUntilStopped(node, shell.signal);
      } finally {
        if (pidFile !== undefined) await rm(pidFile, { force: true });
      }
      return EXIT.ok;
    });
}

/** A signal to the process group reaches the workers too, so a worker only reports SIGTERM, and its member stops it. */
async function serveAsWorker(shell: Shell): Promise<number> {
  const terminated = new AbortController();
  using _ = shell.takeSignals((signal) => {
    if (signal === "SIGTERM") terminated.abort();
  });
  const { runWorker } = await import("../../node/process/run-worker.ts");
  await runWorker(terminated.signal);
  return EXIT.ok;
}

async function fileOptions(bundle: string | undefined, file: unknown): Promise<OptionTexts> {
  if (typeof file !== "string") return bundle === undefined ? new Map() : bundleOptions(bundle);
  if (bundle === undefined) return parseConfigFile(await readText(file), file);
  throw new CliError(
    EXIT.usage,
    `both the bundle '${bundle}' and --config (or KV_CONFIG) '${file}' are given`,
    "Move the file's options into the bundle's node.json.",
  );
}

async function writePidFile(file: string, node: RunningNode): Promise<void> {
  try {
    await writeFile(file, `${process.pid}\n`);
  } catch (error) {
    await node.stop();
    throw fileError("write", file, error);
  }
}

/** Rejects when the node had to stop itself. */
async function runUntilStopped(node: RunningNode, signal: AbortSignal): Promise<void> {
  const stop = () => void node.stop();
  if (signal.aborted) stop();
  else signal.addEventListener("abort", stop, { once: true });
  await node.stopped;
}
