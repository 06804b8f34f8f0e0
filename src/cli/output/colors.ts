interface Circumstances {
  /** false: `--no-color`. */
  readonly flag: boolean;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly terminal: boolean;
}

/** Precedence: the flag, then NO_COLOR and FORCE_COLOR, then whether the output is a terminal. */
export function wantsColors({ flag, env, terminal }: Circumstances): boolean {
  if (!flag || (env["NO_COLOR"] ?? "") !== "") return false;
  const forced = env["FORCE_COLOR"];
  if (forced !== undefined) return forced !== "0" && forced !== "false";
  return terminal && canPaint(env);
}

/** Whether the terminal can do more than print text line by line. */
export function canPaint(env: Circumstances["env"]): boolean {
  return env["TERM"] !== "dumb";
}
