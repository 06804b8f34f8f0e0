// Runs the scripts of `kv completion` in real shells.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { bashScript } from "../../../../src/cli/completion/bash.ts";
import { fishScript } from "../../../../src/cli/completion/fish.ts";
import { allCommands, specOf, valuedOptions } from "../../../../src/cli/completion/spec.ts";
import { zshScript } from "../../../../src/cli/completion/zsh.ts";
import { buildProgram } from "../../../../src/cli/program.ts";
import { needs } from "../../../support/needs.ts";
import { run } from "../../../support/processes/run.ts";
import { idleShell, kv } from "../../../support/processes/shell.ts";

const spec = specOf(await buildProgram(idleShell(), () => async () => undefined));
const folder = mkdtempSync(join(tmpdir(), "kv-completion-"));
afterAll(() => rmSync(folder, { recursive: true }));
writeFileSync(join(folder, "rows.jsonl"), "");
writeFileSync(join(folder, "two words.jsonl"), "");

const SHELLS = { bash: bashScript, zsh: zshScript, fish: fishScript } as const;

test.for(Object.entries(SHELLS))("kv completion %s prints the script", async ([name, render]) => {
  const { stdout, exitCode } = await kv(["completion", name]);
  expect(exitCode).toBe(0);
  expect(stdout.toString()).toBe(render(spec));
});

test("kv completion exits with 2 for an unknown shell and lists the supported ones", async () => {
  const { stderr, exitCode } = await kv(["completion", "tcsh"]);
  expect(exitCode).toBe(2);
  expect(stderr).toContain("bash, zsh, fish");
});

// To find the subcommand, the scripts skip the values of `valuedOptions`: those that take a value in every command.
// The value of any other option could be mistaken for a subcommand.
test("no command with subcommands takes a value for an option that is boolean elsewhere, which would confuse completion", () => {
  const valued = new Set(valuedOptions(spec));
  const withAmbiguousOption = allCommands(spec).filter(({ options }) =>
    options.some(({ names, value }) => value !== undefined && !names.every((it) => valued.has(it))),
  );
  expect(withAmbiguousOption.flatMap(({ commands }) => commands)).toEqual([]);
  expect(withAmbiguousOption.map(({ path }) => path)).toContain("kv plan make");
  expect(valued.has("--output") && !valued.has("--quiet")).toBe(true);
});

/** Partly typed command lines, with the cursor at the end, and their expected completions. */
const CASES = [
  ["kv sta", ["status"]],
  ["kv key ", ["help", "inspect", "locate", "repair"]],
  ["kv -o json key ins", ["inspect"]],
  ["kv -q key ins", ["inspect"]],
  ["kv --profile key sta", ["status"]],
  ["kv get key ins", []],
  ["kv get greeting -o j", ["json", "jsonl"]],
  ["kv put greeting hello --durability ", ["async", "sync"]],
  ["kv put greeting --durab", ["--durability"]],
  ["kv completion ", ["bash", "fish", "zsh"]],
  ["kv help compl", ["completion"]],
  ["kv help key ", ["inspect", "locate", "repair"]],
  ["kv key help ins", ["inspect"]],
  ["kv bucket create carts --mode ", ["lww", "siblings", "strong"]],
  ["kv bucket set carts --blind-writes ", ["overwrite", "refuse", "sibling"]],
  ["kv bucket add carts --mode s", ["siblings", "strong"]],
  ["kv member d", ["del"]],
  ["kv help user li", ["list"]],
  ["kv profile u", ["use"]],
  ["kv import ro", ["rows.jsonl"]],
  ["kv export out --keys ro", ["rows.jsonl"]],
  ["kv get --timeout ", []],
] as const;

describe("bash", () => {
  /** The completions that bash offers for each command line. */
  function completions(lines: readonly (readonly string[])[]): readonly (readonly string[])[] {
    // Calls the completion function, _kv, as bash would. A line with "=" ends the completions of each call.
    const calls = lines.map((words) => {
      const list = words.map((word) => `'${word}'`).join(" ");
      return `COMP_WORDS=(${list}); COMP_CWORD=${words.length - 1}; COMPREPLY=(); _kv
printf '%s\\n' "\${COMPREPLY[@]}" "="`;
    });
    const registered = `complete -p kv | grep -q 'complete -F _kv kv' || exit 1`;
    const script = [`cd '${folder}'`, "set -u", bashScript(spec), registered, ...calls, ""];
    const file = join(folder, "try.bash");
    writeFileSync(file, script.join("\n"));
    const blocks = run("bash", file).split("=\n").slice(0, -1);
    return blocks.map((block) => block.split("\n").filter((word) => word !== ""));
  }

  test("completes commands, flags, flag values and file names", () => {
    const lines = CASES.map(([line]) => line.split(" "));
    const expected = CASES.map(([, words]) => [...words]);
    expect(completions(lines).map((words) => words.toSorted())).toEqual(expected);
  });

  test("completes --output=json, which bash splits into three words", () => {
    const lines = [
      ["kv", "get", "k", "--output", "=", "js"],
      ["kv", "get", "k", "--output", "="],
      ["kv", "--output", "=", "json", "key", "loc"],
    ];
    expect(completions(lines)).toEqual([["json", "jsonl"], ["table", "json", "jsonl"], ["locate"]]);
  });

  test("does not split a file name that contains a space", () => {
    expect(completions([["kv", "import", "two"]])).toEqual([["two words.jsonl"]]);
  });

  test("offers all options and subcommands of every command", () => {
    const commands = allCommands(spec).filter(({ name }) => name !== "help");
    const paths = commands.map(({ path }) => path.split(" "));
    const offeredOptions = completions(paths.map((words) => [...words, "-"]));
    const options = commands.map((command) => command.options.flatMap(({ names }) => names));
    expect(offeredOptions).toEqual(options);
    const groups = commands.filter(({ commands: subcommands }) => subcommands.length > 0);
    const words = completions(groups.map(({ path }) => [...path.split(" "), ""]));
    expect(words).toEqual(
      groups.map(({ commands: subcommands }) => subcommands.map(({ name }) => name)),
    );
    expect(commands.length).toBeGreaterThan(20);
  });
});

describe.skipIf(!needs("fish"))("fish", () => {
  test("completes commands, flags, flag values and file names", () => {
    writeFileSync(join(folder, "kv.fish"), fishScript(spec));
    const queries = CASES.map(([line]) => `complete -C '${line}'; echo =`);
    const script = [`cd '${folder}'`, "source kv.fish", ...queries].join("\n");
    const blocks = run("fish", "--no-config", "-c", script).split("=\n").slice(0, -1);
    const words = blocks.map((block) =>
      block
        .split("\n")
        .filter((line) => line !== "")
        .map((line) => line.split("\t")[0]),
    );
    expect(words.map((list) => list.toSorted((a = "", b = "") => (a < b ? -1 : 1)))).toEqual(
      CASES.map(([, list]) => [...list]),
    );
  });
});

// zpty types each line, a Tab and Enter into an interactive zsh. A stub of kv prints its arguments as got<a|b|c>.
describe.skipIf(!needs("zsh"))("zsh", () => {
  test("completes the word at a press of Tab", () => {
    const unambiguous = [
      ["kv sta", "status"],
      ["kv -o json key ins", "-o|json|key|inspect"],
      ["kv get k --output=ta", "get|k|--output=table"],
      ["kv put k --durability a", "put|k|--durability|async"],
      ["kv put k --durab", "put|k|--durability"],
      ["kv completion f", "completion|fish"],
      ["kv help compl", "help|completion"],
      ["kv import ro", "import|rows.jsonl"],
      ["kv export out --keys ro", "export|out|--keys|rows.jsonl"],
    ] as const;
    writeFileSync(join(folder, "kv.zsh"), zshScript(spec));
    writeFileSync(
      join(folder, ".zshrc"),
      `PS1=; cd '${folder}'; autoload -Uz compinit; compinit -u -D; source ./kv.zsh
kv() { print -r -- "got<\${(j:|:)@}>" }`,
    );
    const typed = unambiguous.map(
      ([line]) => `zpty -w z '${line}'$'\\t'; zpty -r z output '*got<*>*'; print -r -- "$output"`,
    );
    writeFileSync(
      join(folder, "type.zsh"),
      ["zmodload zsh/zpty", `zpty z env ZDOTDIR='${folder}' TERM=dumb zsh -i`, ...typed, ""].join(
        "\n",
      ),
    );
    const output = run("zsh", "-f", join(folder, "type.zsh"));
    expect([...output.matchAll(/got<(.*)>/g)].map((match) => match[1])).toEqual(
      unambiguous.map(([, words]) => words),
    );
  });

  test("also works when autoloaded from $fpath", () => {
    writeFileSync(join(folder, "_kv"), zshScript(spec));
    writeFileSync(
      join(folder, ".zshrc"),
      `PS1=; fpath=('${folder}' $fpath); autoload -Uz compinit; compinit -u -D
kv() { print -r -- "got<\${(j:|:)@}>" }`,
    );
    writeFileSync(
      join(folder, "type.zsh"),
      `zmodload zsh/zpty
zpty z env ZDOTDIR='${folder}' TERM=dumb zsh -i
zpty -w z 'kv sta'$'\\t'; zpty -r z output '*got<*>*'; print -r -- "$output"
`,
    );
    expect(run("zsh", "-f", join(folder, "type.zsh"))).toContain("got<status>");
  });
});
