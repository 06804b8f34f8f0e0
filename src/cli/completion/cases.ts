/** What to complete in each position, as arms of a shell `case`. */
export interface Cases {
  /** By command and option: the option's value. */
  readonly valuesOf: readonly string[];
  /** By command. */
  readonly optionsOf: readonly string[];
  /** By command. */
  readonly argumentsOf: readonly string[];
}

/** Shell code that chooses the arm. It works in bash and in zsh, once $at, $option and $plain are set. */
export function dispatch(
  { valuesOf, optionsOf, argumentsOf }: Cases,
  { word }: { readonly word: string },
): string {
  return `  if [[ -n $option ]]; then
    case "$at $option" in
${valuesOf.join("\n")}
    esac
  elif [[ -z $plain && ${word} == -* ]]; then
    case $at in
${optionsOf.join("\n")}
    esac
  else
    case $at in
${argumentsOf.join("\n")}
    esac
  fi`;
}

/** One arm, whose patterns are commands, or commands with an option. */
export function arm(patterns: readonly string[], action: string): string {
  return `      ${patterns.map(quoted).join(" | ")}) ${action} ;;`;
}

export function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
