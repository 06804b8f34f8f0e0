import { Command } from "commander";
import type { ParseOptionsResult } from "commander";
import { withBareFlags } from "./settings/boolean-flags.ts";

/** A command that is named by one of these verbs also accepts its synonyms. */
const SYNONYMS = [
  ["rm", "del"],
  ["create", "add"],
  ["ls", "list"],
];

/** A command with examples, which appear in its help and in docs/kv.md, and which a test runs. */
export class KvCommand extends Command {
  #examples: readonly string[] = [];

  /** The examples, as they can be typed into a shell. */
  get shown(): readonly string[] {
    return this.#examples;
  }

  examples(...lines: readonly string[]): this {
    this.#examples = lines;
    const title = lines.length === 1 ? "Example:" : "Examples:";
    const indented = lines.map((line) => `  ${line.replaceAll("\n", "\n  ")}`);
    return this.addHelpText("after", ["", title, ...indented].join("\n"));
  }

  override parseOptions(args: string[]): ParseOptionsResult {
    return super.parseOptions(withBareFlags(args, this));
  }

  override createCommand(name = ""): KvCommand {
    const synonyms = SYNONYMS.find((verbs) => verbs.includes(name)) ?? [];
    return new KvCommand(name).aliases(synonyms.filter((verb) => verb !== name));
  }
}
