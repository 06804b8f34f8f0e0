import { CommanderError, Option, type Command } from "commander";
import { isUrlWithCredentials } from "../core/redact-url.ts";
import { VERSION } from "../core/releases/build.ts";
import { hasErrno } from "../node/io/files/has-errno.ts";
import { isAddressLate } from "../node/io/listen.ts";
import { addBackupCommands } from "./commands/backup/backup.ts";
import { addBucketCommands } from "./commands/bucket/bucket.ts";
import { addCheck } from "./commands/check.ts";
import { addCompletion } from "./commands/completion.ts";
import { addConfigCommands } from "./commands/config.ts";
import { addDebugCommands } from "./commands/debug/debug.ts";
import { addDel } from "./commands/values/del.ts";
import { addDev } from "./commands/dev.ts";
import { addExport } from "./commands/export.ts";
import { addGet } from "./commands/values/get.ts";
import { addImport } from "./commands/import.ts";
import { addIncr } from "./commands/values/incr.ts";
import { addInstall } from "./commands/provision/install.ts";
import { addRotate } from "./commands/provision/rotate.ts";
import { addTxn } from "./commands/values/txn.ts";
import { addKeyCommands } from "./commands/key/key.ts";
import { addDiscover } from "./commands/leases/discover.ts";
import { addElect } from "./commands/leases/elect.ts";
import { addLock } from "./commands/leases/lock.ts";
import { addRegister } from "./commands/leases/register.ts";
import { addLs } from "./commands/ls.ts";
import { addMemberCommands } from "./commands/member.ts";
import { addMirrorCommands } from "./commands/bucket/mirror.ts";
import { addPlanCommands } from "./commands/plan.ts";
import { addProfileCommands } from "./commands/profile.ts";
import { addProxyConfig } from "./commands/proxy-config.ts";
import { addCertCommands } from "./commands/provision/cert.ts";
import { addInit } from "./commands/provision/init.ts";
import { addPut } from "./commands/values/put.ts";
import { addCompact } from "./commands/compact.ts";
import { addRepair } from "./commands/repair.ts";
import { addServe } from "./commands/serve.ts";
import { addStatus } from "./commands/status.ts";
import { addTestCommands } from "./commands/test/test.ts";
import { addTop } from "./commands/top.ts";
import { addTouch } from "./commands/values/touch.ts";
import { addUpgradeCommands } from "./commands/upgrade.ts";
import { addUserCommands } from "./commands/user.ts";
import { addVersion } from "./commands/version.ts";
import { addWatch } from "./commands/watch.ts";
import { devEndpoints } from "./dev/dev-endpoints.ts";
import { EXIT, EXIT_DOC, exitCodeOf } from "./exit-code.ts";
import { FORMATS } from "./output/formats.ts";
import type { GlobalFlags } from "./settings/global-flags.ts";
import { KvCommand, type ActionWrapper } from "./kv-command.ts";
import { Output } from "./output/output.ts";
import { applySettings } from "./settings/apply.ts";
import { ineffectiveFlags } from "./settings/ineffective-flags.ts";
import { SETTINGS, docOf, fileOf } from "./settings/table.ts";
import type { Shell } from "./shell.ts";
import { escapeControls } from "./output/terminal-text.ts";
import { withoutCredentials, withoutExcessArguments } from "./output/typed-credentials.ts";

/** From sysexits.h. systemd shows it as 75/TEMPFAIL. */
const EX_TEMPFAIL = 75;
/** The exit codes of a request without the token, the certificate or the TLS that its endpoint needs. */
const MAY_LACK_CREDENTIALS: ReadonlySet<number> = new Set([
  EXIT.unavailable,
  EXIT.unknown,
  EXIT.forbidden,
  EXIT.unreachable,
  EXIT.checkFailed,
]);

/** @returns the exit code; never throws. */
export async function run(argv: readonly string[], shell: Shell): Promise<number> {
  let exitCode: number = EXIT.ok;
  const wrapAction: ActionWrapper =
    (action) =>
    async (...args) => {
      exitCode = await action(outputOf(), ...args);
    };
  const program = buildProgram(shell, wrapAction, argv);
  const outputOf = () => new Output(outputOptions(program.opts<GlobalFlags>()), shell);
  let withheld: string | undefined;
  program.hook("preAction", async (_program, command) => {
    withheld = await applySettings(command, shell, devEndpoints);
    const ineffective = ineffectiveFlags(command, shell.env);
    if (ineffective !== undefined) await outputOf().warn(ineffective);
  });
  const explained = async (code: number): Promise<number> => {
    if (withheld !== undefined && MAY_LACK_CREDENTIALS.has(code)) await outputOf().note(withheld);
    return code;
  };
  try {
    await program.parseAsync(asFlag(argv, program), { from: "user" });
    return await explained(exitCode);
  } catch (error) {
    // commander has already printed its message; help and version are not failures.
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    // The reader has closed the pipe, as in `kv ls | head`.
    if (hasErrno(error, "EPIPE")) return EXIT.ok;
    // The error of a stream that the signal closed says only that it was closed, not why.
    const reason: unknown = hasErrno(error, "ABORT_ERR") ? shell.signal.reason : error;
    const typed = [...argv, shell.env[SETTINGS.endpoints.variable] ?? ""];
    await outputOf().error(reason, typed.filter(isUrlWithCredentials));
    // A supervisor must tell a late address from a wrong option, which no restart fixes. An address that is neither a
    // bundle's nor the unit's is more likely mistyped.
    const servesBundle = program.commands.some(
      (one) => one.name() === "serve" && one.args.length > 0,
    );
    const isInstalled = servesBundle || shell.env["QUORATE_EX_TEMPFAIL"] === "1";
    if (isInstalled && isAddressLate(reason)) return EX_TEMPFAIL;
    return explained(exitCodeOf(reason));
  }
}

/**
 * Turns `help key inspect` into `key inspect --help`. commander's own `help` takes one word: it would
 * explain `key` here, and list all commands when one is mistyped.
 *
 * @throws CommanderError when there is no such command.
 */
function asFlag(argv: readonly string[], program: Command): readonly string[] {
  const [first, ...path] = argv;
  if (first !== "help" || path.length === 0) return argv;
  let command = program;
  for (const name of path) {
    if (name.startsWith("-")) break;
    const below = command.commands.find(
      (one) => one.name() === name || one.aliases().includes(name),
    );
    command = below ?? command.error(`error: unknown command '${name}'`);
  }
  return [...path, "--help"];
}

/** Builds all commands. Whether their actions run is up to `wrapAction`: tests and docs run none. */
export function buildProgram(
  shell: Shell,
  wrapAction: ActionWrapper,
  argv: readonly string[] = [],
): KvCommand {
  const program = new KvCommand("kv", wrapAction);
  describeProgram(program, shell, argv);
  for (const [title, commands] of GROUPS) {
    program.commandsGroup(title);
    for (const add of commands) add(program, shell);
  }
  // Added last, so that it appears in the last group.
  return program.helpCommand("help [command]", "explain a command");
}

/** In the order of the help: the most used commands first. */
const GROUPS = [
  [
    "Keys:",
    [addGet, addPut, addDel, addTouch, addIncr, addTxn, addWatch, addLs, addImport, addExport],
  ],
  ["Locks and discovery:", [addLock, addElect, addRegister, addDiscover]],
  [
    "Cluster:",
    [
      addStatus,
      addTop,
      addRepair,
      addCompact,
      addKeyCommands,
      addBucketCommands,
      addMemberCommands,
      addPlanCommands,
      addUpgradeCommands,
      addBackupCommands,
      addMirrorCommands,
      addDebugCommands,
    ],
  ],
  [
    "Nodes:",
    [
      addDev,
      addInit,
      addInstall,
      addServe,
      addCertCommands,
      addRotate,
      addUserCommands,
      addProxyConfig,
    ],
  ],
  ["Tests:", [addTestCommands, addCheck]],
  ["This program:", [addConfigCommands, addProfileCommands, addCompletion, addVersion]],
] as const;

function outputOptions({ output, quiet = false, color = true }: GlobalFlags) {
  return { format: output, quiet, color };
}

function describeProgram(program: KvCommand, shell: Shell, argv: readonly string[]): void {
  program
    .description("Quorate: a quorum-replicated key-value store.")
    .version(VERSION, "--version", "print the version")
    .option("-e, --endpoints <URL,…>", docOf("endpoints"), SETTINGS.endpoints.default)
    .option("--ca <FILE>", docOf("ca"), fileOf)
    .option("--cert <FILE>", docOf("cert"), fileOf)
    .option("--key <FILE>", docOf("key"), fileOf)
    .option("--token-file <FILE>", docOf("tokenFile"), fileOf)
    .addOption(
      new Option("-o, --output <FORMAT>", docOf("output"))
        .choices(FORMATS)
        .default(SETTINGS.output.default),
    )
    .option(
      "--profile <NAME>",
      "use the settings saved under this name, or KV_PROFILE; 'none' uses no profile",
    )
    .option("-q, --quiet", "print only errors and warnings on stderr")
    .option("--no-color", "print no colours; NO_COLOR=1 does the same, FORCE_COLOR=1 the opposite")
    .configureHelp({ showGlobalOptions: true })
    .showHelpAfterError("(--help explains the command)")
    .configureOutput({
      writeOut: (text) => shell.stdout.write(text),
      writeErr: (text) =>
        shell.stderr.write(shell.stderr.isTTY === true ? escapeControls(text) : text),
      outputError: (text, print) =>
        print(withoutCredentials(withoutExcessArguments(text), argv).replace(/^error: /, "kv: ")),
    })
    .exitOverride()
    .examples(
      "kv dev                           # a cluster of three nodes on this machine",
      "kv put greeting hello            # in another terminal",
      "kv get greeting",
    )
    .addHelpText("after", "\nA flag without a value also takes true or false, as in --quiet=false.")
    .addHelpText("after", () => exitCodes());
}

function exitCodes(): string {
  const codes = (Object.keys(EXIT) as (keyof typeof EXIT)[]).map(
    (name) => `  ${String(EXIT[name]).padStart(3)}  ${EXIT_DOC[name]}`,
  );
  return ["", "Exit codes:", ...codes].join("\n");
}
