import { expect, test } from "vitest";
import { KvCommand } from "../../../../src/cli/kv-command.ts";

test.for([
  // The command line, the expected options, and the expected positional arguments.
  ["del --prefix --quiet=false x", { prefix: "--quiet=false" }, ["x"]],
  ["del -p --quiet=maybe", { prefix: "--quiet=maybe" }, []],
  ["del -ap --yes=true", { all: true, prefix: "--yes=true" }, []],
  ["del -pay --quiet=true", { prefix: "ay", quiet: true }, []],
  ["del -ay --yes=false", { all: true }, []],
  ["-q del -ya --yes=false --quiet=false", { all: true }, []],
] as const)(
  "kv parses '%s' without mistaking an option's value for a boolean flag",
  ([line, options, args]) => {
    const program = new KvCommand("kv", () => async () => undefined)
      .exitOverride()
      .option("-q, --quiet");
    const del = program.command("del").argument("[KEY]").option("-p, --prefix <TEXT>");
    del.option("-a, --all").option("-y, --yes");
    program.parse(line.split(" "), { from: "user" });
    expect([del.optsWithGlobals(), del.args]).toEqual([options, args]);
  },
);
