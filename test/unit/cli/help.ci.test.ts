// The help texts of all commands. `command.shown` holds a command's examples, which are parsed but never executed.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { afterAll, describe, expect, test } from "vitest";
import { Command } from "commander";
import type { KvCommand } from "../../../src/cli/kv-command.ts";
import { buildProgram } from "../../../src/cli/program.ts";
import { idleShell, kv } from "../../support/processes/shell.ts";

const program = await buildProgram(idleShell(), () => async () => undefined);
const commands = withSubcommands(program);
const examples = commands.flatMap((command) =>
  command.shown.map((line): [string, string] => [pathOf(command), line]),
);
const folder = mkdtempSync(join(tmpdir(), "kv-help-"));
// Some examples redirect into this folder, or use the profile "staging".
mkdirSync(join(folder, ".config/fish/completions"), { recursive: true });
mkdirSync(join(folder, "kv"));
writeFileSync(join(folder, "kv/profiles.json"), '{"version":1,"profiles":{"staging":{}}}');
afterAll(() => rmSync(folder, { recursive: true }));

function withSubcommands(command: KvCommand): readonly KvCommand[] {
  const subcommands = command.commands as readonly KvCommand[];
  return [command, ...subcommands.flatMap(withSubcommands)];
}

function pathOf(command: Command): string {
  const { parent } = command;
  return parent === null ? command.name() : `${pathOf(parent)} ${command.name()}`;
}

/** The arguments of each `kv` invocation in a line, as bash parses it. Does not run kv. */
function invocations(line: string): readonly (readonly string[])[] {
  const log = join(folder, "log");
  writeFileSync(log, "");
  // A stub of kv logs its argument count and its arguments, each terminated by NUL.
  const script = `kv() { printf '%s\\0' "$#" "$@" >>"$LOG"; }\n${line}\n`;
  spawnSync("bash", ["-c", script], {
    cwd: folder,
    env: { PATH: process.env["PATH"], HOME: folder, LOG: log },
    stdio: ["ignore", "ignore", "ignore"],
  });
  const words = readFileSync(log, "utf8").split("\0").slice(0, -1);
  const found: string[][] = [];
  while (words.length > 0) found.push(words.splice(0, Number(words.shift())));
  return found;
}

/** The command that this command line would have run. @throws when the program refuses it. */
async function commandOf(argv: readonly string[]): Promise<string> {
  let invoked = "";
  const shell = { ...idleShell(), env: { XDG_CONFIG_HOME: folder } };
  const real = await buildProgram(shell, () => async (...args: unknown[]) => {
    const self = args.at(-1);
    if (self instanceof Command) invoked = pathOf(self);
  });
  await real.parseAsync(argv, { from: "user" });
  return invoked;
}

async function loadedFor(...argv: readonly string[]): Promise<readonly string[]> {
  const built = await buildProgram(idleShell(), () => async () => undefined, argv);
  return built.commands.map((command) => command.name());
}

describe("kv loads", () => {
  const names = program.commands.map((command) => command.name());

  test("only the command that runs, by any of its names", async () => {
    for (const command of program.commands.filter((one) => one.name() !== "completion")) {
      for (const name of [command.name(), ...command.aliases()])
        expect(await loadedFor(name, "put")).toEqual([command.name()]);
    }
    expect(await loadedFor("--profile", "dev", "-qojson", "--ca=ls", "get")).toEqual(["get"]);
    expect(await loadedFor("--version")).toEqual([]);
  });

  test.for(["gett ls", "--help get", "help", "--profile get", "completion bash", "-- get"])(
    "all commands for kv %s",
    async (line) => expect(await loadedFor(...line.split(" "))).toEqual(names),
  );
});

describe("every command", () => {
  test.for(commands.map(pathOf))("%s has examples, a summary and a description", async (path) => {
    const { stdout, exitCode } = await kv([...path.split(" ").slice(1), "--help"]);
    expect(exitCode).toBe(0);
    expect(stdout.toString()).toMatch(/\n\nExamples?:\n {2}\S/);
    const command = commands.find((one) => pathOf(one) === path);
    expect(command?.description()).not.toBe("");
    // Only the root command has no summary.
    expect(command?.summary() === "").toBe(path === "kv");
  });
});

test("`kv help` prints the same text for a subcommand as its --help", async () => {
  const help = await kv(["help", "key", "inspect"]);
  expect(help.exitCode).toBe(0);
  expect(help.stdout).toEqual((await kv(["key", "inspect", "--help"])).stdout);
  expect(help.stdout.toString()).toContain("Usage: kv key inspect");
});

test.for(["nope", "key nope", "get nope"])(
  "`kv help %s` exits with 2 and reports an unknown command on stderr",
  async (path) => {
    const invoked = await kv(["help", ...path.split(" ")]);
    expect([invoked.exitCode, invoked.stdout.toString()]).toEqual([2, ""]);
    expect(invoked.stderr).toMatch(/^kv: unknown command 'nope'\n/);
  },
);

describe("help examples", () => {
  test.for(examples)("an example of %s parses: %s", async ([path, line]) => {
    const argvs = invocations(line);
    expect(argvs.length).toBeGreaterThan(0);
    const invoked = await Promise.all(argvs.map(commandOf));
    // The pipeline may contain other kv commands too.
    expect(invoked.filter((one) => `${one} `.startsWith(`${path} `))).not.toEqual([]);
  });

  test("never pipe the output of kv ls, because the next command could not detect a partial listing", () => {
    // Matches "|", but not "||".
    expect(examples.filter(([, line]) => /kv ls\b.*(?<!\|)\|(?!\|)/.test(line))).toEqual([]);
  });

  test("are checked by a test helper that rejects invalid command lines", async () => {
    await expect(commandOf(["put"])).rejects.toThrow("missing required argument");
    await expect(commandOf(["get", "k", "-o", "xml"])).rejects.toThrow("Allowed choices");
    await expect(commandOf(["get", "k", "--fast"])).rejects.toThrow("unknown option");
    expect(invocations(`FOO=1 kv a "b c" | kv '' # kv no`)).toHaveLength(2);
  });
});

test.for([
  ["rm", "del", "k"],
  ["list", "ls", "-q"],
  ["bucket add", "bucket create", "b"],
  ["bucket del", "bucket rm", "b"],
  ["member list", "member ls", "-q"],
  ["mirror del", "mirror rm", "b"],
  ["mirror create", "mirror add", "b --to http://127.0.0.1:1"],
  ["plan create", "plan make", "--dry-run=true"],
])("`kv %s` is an alias of `kv %s`, also in `kv help`", async ([alias, name, args]) => {
  expect(await commandOf(`${alias} ${args}`.split(" "))).toBe(`kv ${name}`);
  const help = await kv(`help ${alias}`.split(" "));
  expect(help.stdout.toString()).toContain(`Usage: kv ${name}|`);
});
