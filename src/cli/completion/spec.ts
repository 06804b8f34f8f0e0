import type { Argument, Command, Option } from "commander";

export interface Word {
  readonly values: readonly string[];
  /** File names are candidates too. */
  readonly files: boolean;
}

export interface OptionSpec {
  /** As typed: `-o`, `--output`. */
  readonly names: readonly string[];
  readonly doc: string;
  /** undefined: it takes no value. */
  readonly value: Word | undefined;
}

/** A shell-independent description of a command for completion. */
export interface CommandSpec {
  /** `kv key inspect` */
  readonly path: string;
  readonly name: string;
  readonly doc: string;
  readonly options: readonly OptionSpec[];
  /** The candidates for any of its arguments. */
  readonly argument: Word;
  readonly commands: readonly CommandSpec[];
}

export function specOf(command: Command, parentPath = "", name = command.name()): CommandSpec {
  const help = command.createHelp();
  const path = `${parentPath} ${name}`.trim();
  const commands = help.visibleCommands(command);
  return {
    path,
    name,
    doc: help.subcommandDescription(command),
    options: [...help.visibleOptions(command), ...help.visibleGlobalOptions(command)].map(optionOf),
    argument: argumentOf(command),
    // The `help` command, which commander adds itself, has no parent.
    commands: commands.flatMap((one) =>
      one.parent === null
        ? explaining(one, path, command)
        : verbsOf(one).map((verb) => specOf(one, path, verb)),
    ),
  };
}

/** The `help` command. It is followed by the names of the commands that it explains, and of those below them. */
function explaining(word: Command, parentPath: string, explained: Command): CommandSpec[] {
  const help = explained.createHelp();
  return verbsOf(word).map((name) => ({
    path: `${parentPath} ${name}`,
    name,
    doc: help.subcommandDescription(word),
    options: [],
    argument: { values: [], files: false },
    commands: help
      .visibleCommands(explained)
      .filter(({ parent }) => parent !== null)
      .flatMap((one) => explaining(one, `${parentPath} ${name}`, one)),
  }));
}

function verbsOf(command: Command): readonly string[] {
  return [command.name(), ...command.aliases()];
}

export function allCommands(spec: CommandSpec): readonly CommandSpec[] {
  return [spec, ...spec.commands.flatMap(allCommands)];
}

/**
 * The options that take a value in every command that has them. The scripts skip these values when they look for the
 * command, so that a value is not mistaken for one. Other options take a value only in commands without subcommands.
 */
export function valuedOptions(spec: CommandSpec): readonly string[] {
  const options = allCommands(spec).flatMap((command) => command.options);
  const namesOf = (isValued: boolean): readonly string[] =>
    options
      .filter(({ value }) => (value !== undefined) === isValued)
      .flatMap((option) => option.names);
  const flags = new Set(namesOf(false));
  return [...new Set(namesOf(true))].filter((name) => !flags.has(name)).toSorted();
}

function optionOf({ short, long, description, flags, required, optional, argChoices }: Option) {
  const names = [short, long].filter((name) => name !== undefined);
  const takesValue = required || optional;
  const value = { values: argChoices ?? [], files: namesFile(flags) };
  return { names, doc: description, value: takesValue ? value : undefined };
}

function argumentOf({ registeredArguments }: Command): Word {
  const args: readonly Argument[] = registeredArguments;
  return {
    values: args.flatMap(({ argChoices }) => argChoices ?? []),
    files: args.some((argument) => namesFile(argument.name())),
  };
}

function namesFile(placeholder: string): boolean {
  return /\b(FILE|DIR)\b/.test(placeholder);
}
