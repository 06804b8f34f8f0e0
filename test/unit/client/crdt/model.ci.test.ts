import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { mutantFlags } from "../../../support/build-of.ts";
import { CRDT_MUTANTS } from "../../../support/mutants/crdt.ts";
import { differences } from "./model.ts";

test("every read of a set or of counts is that of a model with unique tags", () => {
  expect(differences(2)).toEqual([]);
});

test.for([...CRDT_MUTANTS.keys()])("the mutant %s is caught", async (mutant) => {
  const script = [...mutantFlags(mutant), join(import.meta.dirname, "model.ts"), "100"];
  const { stdout } = await promisify(execFile)(process.execPath, script);
  expect(stdout).toMatch(/ is \d+ instead of \d+/);
});
