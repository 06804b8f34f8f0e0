import type { Conflict } from "../../client/responses/reading.ts";
import { CliError, EXIT } from "../exit-code.ts";

/** The error of a command that can print only one value. */
export function hasSiblings({ siblings }: Conflict): CliError {
  return new CliError(
    EXIT.conflict,
    `the key has ${siblings.length} siblings: ${siblings.map(({ version }) => version).join(", ")}`,
    "`kv get KEY -o json` prints them with their context; `kv put KEY VALUE --causal-context CONTEXT` replaces them with one value.",
  );
}
