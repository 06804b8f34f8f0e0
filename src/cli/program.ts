import { CommanderError, Option, type Command } from "commander";
import { isUrlWithCredentials } from "../core/redact-url.ts";
import { VERSION } from "../core/releases/build.ts";
import { hasErrno } from "../node/io/files/has-errno.ts";
import { isAddressLate } from "../node/io/listen.ts";
import { COMMAND_GROUPS } from "./command-groups.ts";
import { devEndpoints } from "./dev/dev-endpoints.ts";
import { EXIT, EXIT_DOC, exitCodeOf } from "./exit-code.ts";
import { FORMATS } from "./output/formats.ts";
import type { GlobalFlags } from "./settings/global-flags.ts";
import { firstWord, KvCommand, namesOf, type ActionWrapper } from "./kv-command.ts";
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
  const program = await buildProgram(shell, wrapAction, argv);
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

/**
 * Builds the commands that `argv` needs, and all of them without it. Whether their actions run is up to `wrapAction`:
 * tests and docs run none.
 */
export async function buildProgram(
  shell: Shell,
  wrapAction: ActionWrapper,
  argv: readonly string[] = [],
): Promise<KvCommand> {
  const program = new KvCommand("kv", wrapAction);
  describeProgram(program, shell, argv);
  for (const { title, load } of neededCommands(firstWord(argv, program))) {
    const add = await load();
    add(program.commandsGroup(title), shell);
  }
  // Added last, so that it appears in the last group.
  return program.helpCommand("help [command]", "explain a command");
}

const COMMANDS = Object.entries(COMMAND_GROUPS).flatMap(([title, group]) =>
  Object.entries(group).map(([name, load]) => ({ title, name, load })),
);

/** The help, the completion script and the suggestion for a mistyped name need every command. */
function neededCommands(word: string | undefined): typeof COMMANDS {
  if (word === "--version") return [];
  const named = COMMANDS.find(({ name }) => namesOf(name).some((one) => one === word));
  return named === undefined || named.name === "completion" ? COMMANDS : [named];
}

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
