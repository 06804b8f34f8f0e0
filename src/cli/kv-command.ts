import { Command, type ParseOptionsResult, type Option } from "commander";
import type { Output } from "./output/output.ts";

/** An option with its value, or one other argument. */
type Group = readonly string[];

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
    const synonyms = namesOf(name).filter((verb) => verb !== name);
    return new KvCommand(name, this.#wrapAction).aliases(synonyms);
  }
}

/** A command's name and its synonyms. */
export function namesOf(name: string): readonly string[] {
  return SYNONYMS.find((verbs) => verbs.includes(name)) ?? [name];
}

/** The first argument that is not one of the program's settings: a command, `--version`, `--help` or a mistake. */
export function firstWord(args: readonly string[], program: Command): string | undefined {
  const settings = program.options.filter(({ long }) => long !== "--version");
  const isSetting = (arg: string): boolean =>
    settings.some(({ long, short }) => arg.split("=")[0] === long || arg.slice(0, 2) === short);
  return groupsOf(args, program).find(([arg = ""]) => !isSetting(arg))?.[0];
}

/**
 * Rewrites the command's own `--flag=true` and `--flag=false`, as kubectl and etcdctl take them, to the bare flags
 * that commander knows.
 *
 * @throws CommanderError for any other value
 */
function withBareFlags(args: readonly string[], command: Command): string[] {
  const { options } = command;
  let groups: Group[] = [];
  for (const group of groupsOf(args, command)) {
    const [, name = "", value = ""] = /^--([^=]+)=(.*)$/.exec(group[0] ?? "") ?? [];
    const exact = options.find(({ long }) => long === `--${name}`);
    const option = exact ?? options.find(({ long }) => long === `--no-${name}`);
    if (option?.long === undefined || !isSwitch(option)) {
      groups.push(group);
      continue;
    }
    if (!/^(?:true|false)$/i.test(value)) {
      command.error(`error: option '--${name}' must be true or false, not '${value}'`);
    }
    groups = groups.filter(([flag = ""]) => flag !== option.long && flag !== option.short);
    if ((value.toLowerCase() === "true") === (option === exact)) groups.push([option.long]);
  }
  return groups.flat();
}

/** Splits `-ab`, and keeps each option, also a subcommand's, with its value, which may look like a flag. */
function* groupsOf(args: readonly string[], command: Command): Generator<Group> {
  let { options, commands } = command;
  const optionOf = (flag: string): Option | undefined =>
    options.find(({ long, short }) => flag === long || flag === short);
  let at = 0;
  while (at < args.length && args[at] !== "--") {
    let arg = args[at++] ?? "";
    while (/^-\w\w/.test(arg) && isSwitch(optionOf(arg.slice(0, 2)))) {
      yield [arg.slice(0, 2)];
      arg = `-${arg.slice(2)}`;
    }
    const value = optionOf(arg)?.required === true ? args.slice(at, at + 1) : [];
    at += value.length;
    yield [arg, ...value];
    const below = commands.find((it) => it.name() === arg || it.aliases().includes(arg));
    if (below !== undefined) [options, commands] = [[...options, ...below.options], below.commands];
  }
  yield args.slice(at);
}

function isSwitch(option: Option | undefined): boolean {
  return option !== undefined && !option.required && !option.optional;
}
