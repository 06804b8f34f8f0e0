// A mutant is a deliberate bug that the simulator patches into the sources as text, to prove that its checkers find it.
import { transformSync } from "esbuild";
import { expect, test } from "vitest";
import { editedModules } from "../../../support/mutants/edited-modules.ts";
import { GRANT_MUTANTS } from "../../../support/mutants/grants.ts";
import { KEY_HISTORY_MUTANTS } from "../../../support/mutants/key-history.ts";
import { MUTANTS } from "../../../support/mutants/table.ts";

test.each([...MUTANTS.keys(), ...GRANT_MUTANTS.keys(), ...KEY_HISTORY_MUTANTS.keys()])(
  "the patch for the deliberate bug '%s' still applies to the sources, and leaves valid code",
  (mutant) => {
    const edited = editedModules(mutant);
    expect(edited.size).toBeGreaterThan(0);
    for (const source of edited.values())
      expect(() => transformSync(source, { loader: "ts" })).not.toThrow();
  },
);
