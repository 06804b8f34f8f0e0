import { readFile } from "node:fs/promises";
import { parseMirrorTokens, type MirrorToken } from "../../../core/access/mirror-tokens.ts";
import { flagOf, type Config } from "../../../core/config/config.ts";
import { fileText } from "../files/file-text.ts";
import { KvError, messageOf } from "../../../core/errors.ts";
import { checkCaBundle } from "../certificates.ts";
import { firstContent, WatchedFiles, type WatchedFilesModules } from "../files/watched-files.ts";

// Reads the files with which a node connects to the other sites of its mirrors: the bearer tokens (`--mirror-tokens`)
// and the CA (`--mirror-ca`). They are reloaded when they change, so rotating them needs no restart.

export type MirrorFiles = Partial<Pick<Config, "mirrorCa" | "mirrorTokens">>;

export interface MirrorCredentials {
  readonly tokens: readonly MirrorToken[];
  /** PEM; undefined: the default CAs of Node.js. */
  readonly ca: string | undefined;
}

/** @throws KvError `option-invalid`, naming the file that cannot be used */
export async function readCredentials(files: MirrorFiles): Promise<MirrorCredentials> {
  const tokens = (await readOption(files, "mirrorTokens", parseMirrorTokens)) ?? [];
  return { tokens, ca: await readOption(files, "mirrorCa", parseCa) };
}

const WHAT = "mirror credentials";

export function firstCredentials(
  files: MirrorFiles,
  modules: WatchedFilesModules,
): Promise<MirrorCredentials> {
  return firstContent(WHAT, () => readCredentials(files), modules);
}

/** @returns undefined if there is no file to reload */
export function watchedCredentials(
  files: MirrorFiles,
  initial: MirrorCredentials,
  onChange: (credentials: MirrorCredentials) => void,
  modules: WatchedFilesModules,
): WatchedFiles<MirrorCredentials> | undefined {
  if (files.mirrorTokens === undefined && files.mirrorCa === undefined) return undefined;
  return new WatchedFiles(
    {
      what: WHAT,
      job: "mirror-credential-files",
      read: () => readCredentials(files),
      isSame: (a, b) => JSON.stringify(a) === JSON.stringify(b),
      apply: (renewed) => {
        onChange(renewed);
        return { peers: renewed.tokens.length };
      },
    },
    initial,
    modules,
  );
}

async function readOption<T>(
  files: MirrorFiles,
  name: keyof MirrorFiles,
  parse: (text: string) => T,
): Promise<T | undefined> {
  const file = files[name];
  if (file === undefined) return undefined;
  // The error below would quote the tokens.
  if (file.trimStart().startsWith("{"))
    throw new KvError("option-invalid", `${flagOf(name)} takes the path of a file, not JSON`);
  try {
    return parse(fileText(await readFile(file)));
  } catch (error) {
    throw new KvError("option-invalid", `${flagOf(name)} ${file}: ${messageOf(error)}`);
  }
}

function parseCa(pem: string): string {
  try {
    checkCaBundle(pem);
    return pem;
  } catch {
    throw new Error("the file contains no PEM certificate, or a corrupt one");
  }
}
