import { Command, type ParseOptionsResult } from "commander";
import { withBareFlags } from "./settings/boolean-flags.ts";
import type { Output } from "./output/output.ts";

/** A command that is named by one of these verbs also accepts its synonyms. */
const SYNONYMS = [
  ["rm", "del"],
  ["create", "add"],
  ["ls", "list"],
];

type Action<A extends unknown[]> = (output: Output, ...args: A) => Promise<number>;

/** Wraps a command's action for commander: passes it the output, and makes its result the exit code. */
export type ActionWrapper = <A extends unknown[]>(
  action: Action<A>,
) => (...args: A) => Promise<void>;

/** A command with examples, which appear in its help and in docs/kv.md, and which a test runs. */
export class KvCommand extends Command {
  #examples: readonly string[] = [];
  readonly #wrapAction: ActionWrapper;

  constructor(name: string, wrapAction: ActionWrapper) {
    super(name);
    this.#wrapAction = wrapAction;
  }

  /** Sets the action, which returns the exit code. */
  run<A extends unknown[]>(action: Action<A>): this {
    return this.action(this.#wrapAction(action));
  }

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
    return new KvCommand(name, this.#wrapAction).aliases(synonyms.filter((verb) => verb !== name));
  }
}
