import { readFile, rm } from "node:fs/promises";
import { dirname, isAbsolute, join } from "node:path";
import { fileText } from "../../node/io/files/file-text.ts";
import { hasErrno } from "../../node/io/files/has-errno.ts";
import { changeFile } from "../files/change-file.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import type { Env, Profile } from "./effective.ts";
import { parseProfiles, profilesText, type Profiles } from "./profiles.ts";

/** Private to its owner, because the file describes the user's systems. */
const MODES = { file: 0o600, folder: 0o700 };

/** The file of a user's profiles. A damaged one is never overwritten, so nothing in it is lost. */
export class ProfileFile {
  readonly path: string;
  /** Separate, because earlier releases reject a profiles file with a field that they do not know. */
  readonly #candidatePath: string;

  private constructor(path: string) {
    this.path = path;
    this.#candidatePath = join(dirname(path), "default-candidate");
  }

  /** @returns undefined where the user has no home directory. */
  static of(env: Env): ProfileFile | undefined {
    const home = env["HOME"] ?? "";
    const config = env["XDG_CONFIG_HOME"] ?? "";
    // The specification says that a relative path is to be ignored.
    if (isAbsolute(config)) return new ProfileFile(join(config, "kv", "profiles.json"));
    return isAbsolute(home)
      ? new ProfileFile(join(home, ".config", "kv", "profiles.json"))
      : undefined;
  }

  async read(): Promise<Profiles> {
    try {
      return parseProfiles(fileText(await readFile(this.path)), this.path);
    } catch (error) {
      // ENOTDIR: a part of the path is a file, so there are no profiles. A write will say why.
      if (hasErrno(error, "ENOENT") || hasErrno(error, "ENOTDIR")) {
        return { current: undefined, profiles: new Map() };
      }
      throw error instanceof CliError ? error : fileError("read", this.path, error);
    }
  }

  change(change: (profiles: Profiles) => Profiles): Promise<void> {
    return changeFile(this.path, async () => profilesText(change(await this.read())), MODES);
  }

  /** The profile that `kv init` has added beside the default one, until the user chooses between them. */
  async candidate(): Promise<string | undefined> {
    const name = await readFile(this.#candidatePath, "utf8").catch((error: unknown) => {
      if (hasErrno(error, "ENOENT")) return "";
      throw fileError("read", this.#candidatePath, error);
    });
    const { current, profiles } = await this.read();
    return name !== current && profiles.has(name) ? name : undefined;
  }

  setCandidate(name: string): Promise<void> {
    return changeFile(this.#candidatePath, async () => name, MODES);
  }

  clearCandidate(): Promise<void> {
    return rm(this.#candidatePath, { force: true });
  }
}

/** This name stands for no profile: the file is not even read. */
export const NO_PROFILE = "none";

/** Precedence: `--profile`, KV_PROFILE, then the default from `kv profile use`. */
export async function chosenProfile(
  explicit: string | undefined,
  env: Env,
): Promise<Profile | undefined> {
  const variable = env["KV_PROFILE"] ?? "";
  const requested = explicit ?? (variable === "" ? undefined : variable);
  if (requested === NO_PROFILE) return undefined;
  const file = ProfileFile.of(env);
  const { current, profiles } = (await file?.read()) ?? { current: undefined, profiles: new Map() };
  const name = requested ?? current;
  if (name === undefined) return undefined;
  const texts = profileOf(profiles, name);
  return { name, file: file?.path ?? "", isExplicit: explicit !== undefined, texts };
}

/** @throws CliError that lists the names that there are. */
export function profileOf(profiles: Profiles["profiles"], name: string) {
  const texts = profiles.get(name);
  if (texts !== undefined) return texts;
  const names = [...profiles.keys()];
  const known = names.length === 0 ? "there are none yet" : `there are: ${names.join(", ")}`;
  throw new CliError(
    EXIT.usage,
    `there is no profile '${name}'; ${known}`,
    `\`kv profile save ${name} -e URL\` creates it.`,
  );
}
