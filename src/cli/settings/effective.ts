import { CliError, EXIT } from "../exit-code.ts";
import { SETTING_NAMES, SETTINGS, type SettingName } from "./table.ts";

export type Origin = "flag" | "variable" | "profile" | "default";
export type Env = Readonly<Record<string, string | undefined>>;

/** Settings that are saved under a name, as texts. */
export interface Profile {
  readonly name: string;
  readonly file: string;
  /** `--profile` names it. */
  readonly isExplicit: boolean;
  readonly texts: ReadonlyMap<SettingName, string>;
}

export interface Effective {
  readonly name: SettingName;
  /** null: there is none, or each command has its own. */
  readonly value: string | number | null;
  readonly origin: Origin;
  /** What a user would change: the flag, the variable, the profile, `kv dev`; null for a fixed default. */
  readonly from: string | null;
}

/**
 * Precedence: flag, variable, profile, default. A profile named with `--profile` overrides variables, so that a forgotten
 * variable cannot redirect the command to another cluster. An empty variable counts as unset. Pure.
 */
export function effectiveSettings({
  flags,
  env,
  profile,
}: {
  flags: ReadonlyMap<SettingName, string | number>;
  env: Env;
  profile: Profile | undefined;
}): readonly Effective[] {
  return SETTING_NAMES.map((name): Effective => {
    const { flag, variable, default: value = null } = SETTINGS[name];
    const explicit = flags.get(name);
    if (explicit !== undefined) return { name, value: explicit, origin: "flag", from: flag };
    const text = env[variable] ?? "";
    const kept = profile?.texts.get(name);
    if (text !== "" && (profile?.isExplicit !== true || kept === undefined)) {
      return { name, value: parsed(name, text, variable), origin: "variable", from: variable };
    }
    if (profile === undefined || kept === undefined) {
      return { name, value, origin: "default", from: null };
    }
    const from = `profile ${profile.name}`;
    return {
      name,
      value: parsed(name, kept, `${from} in ${profile.file}`),
      origin: "profile",
      from,
    };
  });
}

function parsed(name: SettingName, text: string, where: string): string | number {
  const { parse, form } = SETTINGS[name];
  const value = parse(text);
  if (value !== undefined) return value;
  throw new CliError(
    EXIT.usage,
    `${where}: '${text}' is not valid for ${name}; it must be ${form}`,
  );
}
