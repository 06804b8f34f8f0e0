// A mutant is a deliberate bug that the simulator patches into the build as text, to prove that its checkers find it.
import { transformSync } from "esbuild";
import { expect, test } from "vitest";
import { editedModules } from "../../../support/build-of.ts";
import { MUTANTS } from "../../../support/mutants/table.ts";

test.each([...MUTANTS.keys()])(
  "the patch for the deliberate bug '%s' still applies to the build, and leaves valid code",
  (mutant) => {
    const edited = editedModules(mutant);
    expect(edited.size).toBeGreaterThan(0);
    for (const source of edited.values()) expect(() => transformSync(source)).not.toThrow();
  },
);
