// Argument parsing of `npm run bench`.
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { commandLine, COMMANDS, helpFor, parseCommand } from "../../../bench/commands.ts";

test("npm run bench without a command passes its options to the default command", () => {
  expect(parseCommand([])).toMatchObject({ kind: "run", command: { name: "cost" }, args: [] });
  expect(parseCommand(["--rounds", "1"])).toMatchObject({
    command: { name: "cost" },
    args: ["--rounds", "1"],
  });
});

test("a benchmark command gets the arguments after its name", () => {
  expect(parseCommand(["k6", "smoke", "--rate=10"])).toMatchObject({
    kind: "run",
    command: { name: "k6" },
    args: ["smoke", "--rate=10"],
  });
});

test("npm run bench runs nothing for --help or an unknown command", () => {
  expect(parseCommand(["--help"])).toEqual({ kind: "help", command: undefined });
  expect(parseCommand(["soak", "-h"])).toMatchObject({ kind: "help", command: { name: "soak" } });
  expect(parseCommand(["sock"])).toEqual({ kind: "unknown", name: "sock" });
});

test.each(COMMANDS)(
  "the benchmark $name has a source file, and its help lists exactly the options that it parses",
  (command) => {
    const program = commandLine(command, ".").find((it) => !it.startsWith("-")) ?? "";
    const source = program.replace(/^dist\/(.*)\.js$/, "$1.ts");
    const parsers = [source, join(dirname(source), "options.ts")].filter((it) => existsSync(it));
    expect(parsers).toContain(source);
    // Finds parseArgs declarations in the source, such as `rounds: { type: "string"`.
    const parsed = parsers.flatMap((file) => [
      ...readFileSync(file, "utf8").matchAll(/([\w-]+)"?: \{ type: "(?:string|boolean)"/g),
    ]);
    const listed = [...helpFor(command).matchAll(/^ {2}--([\w-]+)/gm)];
    expect(new Set(listed.map(([, name]) => name))).toEqual(
      new Set(parsed.map(([, name]) => name)),
    );
  },
);
