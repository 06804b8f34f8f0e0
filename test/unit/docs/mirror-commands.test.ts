// test/e2e/mirror/manual.slow.test.ts runs the manual's procedures on real sites.
import { readdirSync, readFileSync } from "node:fs";
import { Command } from "commander";
import { expect, test } from "vitest";
import { buildProgram } from "../../../src/cli/program.ts";
import { idleShell } from "../../support/processes/shell.ts";

/** A command in a code block, or in a sentence if it has a bucket. */
const COMMAND =
  /^(?:\.\/)?kv ((?:-\S+ \S+ )*mirror [^#|>\n]+)|`kv (mirror \w+\s(?:NAME|orders|--all)[^`]*)`/gm;

const commands = ["operate", "runbooks"].flatMap((folder) =>
  readdirSync(`docs/${folder}`).flatMap((page) =>
    [...readFileSync(`docs/${folder}/${page}`, "utf8").matchAll(COMMAND)].map(
      ([, block, inline = ""]) => [page, (block ?? inline).trim()] as const,
    ),
  ),
);

test("the manual and the runbooks have mirror commands", () => {
  expect(commands.length).toBeGreaterThan(25);
});

test.for(commands)("%s: `kv %s` parses and has its confirmation", async ([, line]) => {
  let invoked: Command | undefined;
  const program = await buildProgram(idleShell(), () => async (...args: unknown[]) => {
    invoked = args.findLast((arg) => arg instanceof Command);
  });
  const words = line.replaceAll(/--profile \w+ |-e \S+ /g, "").split(/\s+/);
  await program.parseAsync(words, { from: "user" });
  const { all, force, yes } = invoked?.opts<Record<string, boolean | undefined>>() ?? {};
  const name = invoked?.name() ?? "";
  expect(name).toBe(words[1]);
  expect(yes === true).toBe(force === true || ["rm", "reseed"].includes(name));
  expect(Number(all === true) + Math.min(1, invoked?.args.length ?? 0)).toBe(name === "ls" ? 0 : 1);
});
