import { existsSync, readFileSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Config } from "../../core/config/config.ts";
import { hasErrno } from "../../node/io/files/has-errno.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import { bundleOptions, KEY_PAIR, readBundle, type Bundle } from "../provision/bundle.ts";
import { parseServeOptions } from "../serve-options.ts";
import type { Account, Machine } from "./machine.ts";
import { CONFIG_FOLDER, DATA_DEFAULT, dataOfUnit, ENV_FILE, SERVICE, UNIT_FILE } from "./unit.ts";

const SYSTEM_PATH = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/bin"];
const PROPERTIES = "ActiveState,FragmentPath,InvocationID,NeedDaemonReload,UnitFileState";

type Variables = Readonly<Record<string, string | undefined>>;

/** What is to be installed, and what the machine has already. */
export interface Installation {
  readonly machine: Machine;
  /** The bundle's directory. */
  readonly source: string;
  /** Where the certificate and key come from: the installed ones stay if the bundle has none. */
  readonly keyPairFolder: string;
  readonly bundle: Bundle;
  /** The bundle's options, overridden by quorate.env. */
  readonly config: Config;
  /** Undefined for a coordinator-only node. */
  readonly data: string | undefined;
  readonly installedData: string | undefined;
  /** Where `kv serve BUNDLE` stores its data. */
  readonly bundleData: string | undefined;
  /** The variables in quorate.env. */
  readonly env: Variables;
  readonly searchPath: string;
  readonly account: Account | undefined;
  readonly service: Variables;
  readonly isRunning: boolean;
}

/** Changes nothing. */
export async function inspect(
  { source, data }: { readonly source: string; readonly data?: string | undefined },
  machine: Machine,
): Promise<Installation> {
  const hasKeyPair = (folder: string): boolean =>
    KEY_PAIR.some((name) => textOf(folder, name) !== undefined);
  const keyPairFolder = [source, join(machine.root, CONFIG_FOLDER)].find(hasKeyPair) ?? source;
  const bundle = await readBundle(source, keyPairFolder);
  if (bundle.role === "coordinator" && data !== undefined) {
    throw new CliError(
      EXIT.usage,
      `--data does not apply: ${bundle.id} is a coordinator-only node`,
    );
  }
  const env = variablesOf(textOf(machine.root, ENV_FILE) ?? "");
  const installedData = env["KV_DATA"] ?? dataOfUnit(textOf(machine.root, UNIT_FILE) ?? "");
  const file = await bundleOptions(source);
  const service = await serviceState(machine);
  return {
    machine,
    source,
    keyPairFolder,
    bundle,
    config: parseServeOptions({ flags: new Map(), env, file }),
    data: bundle.role === "member" ? (data ?? installedData ?? DATA_DEFAULT) : undefined,
    installedData,
    bundleData: file.get("data"),
    env,
    searchPath: searchPathOf(machine),
    account: await accountOf(machine),
    service,
    isRunning: service["ActiveState"] === "active",
  };
}

export async function serviceState(machine: Machine): Promise<Variables> {
  const { text } = await machine.run(["systemctl", "show", SERVICE, `--property=${PROPERTIES}`]);
  return variablesOf(text);
}

export async function accountOf(machine: Machine): Promise<Account | undefined> {
  const { ok, text } = await machine.run(["getent", "passwd", SERVICE]);
  const [, , uid, gid] = text.split(":");
  return ok ? { uid: Number(uid), gid: Number(gid) } : undefined;
}

export function textOf(...parts: readonly string[]): string | undefined {
  return ifPresent(join(...parts), (path) => readFileSync(path, "utf8"));
}

/** An unreadable file must not pass for a missing one, or the checks would overlook an installation. */
export function ifPresent<T>(path: string, read: (path: string) => T): T | undefined {
  try {
    return read(path);
  } catch (error) {
    if (hasErrno(error, "ENOENT")) return undefined;
    const advice = hasErrno(error, "EACCES") ? "Run the command with sudo." : undefined;
    throw new CliError(EXIT.usage, fileError("read", path, error).message, advice);
  }
}

export function variablesOf(text: string): Variables {
  const lines = [...text.matchAll(/^[ \t]*(\w+)[ \t]*=[ \t]*(["']?)(.*?)\2[ \t]*$/gm)];
  return Object.fromEntries(lines.map(([, name = "", , value]) => [name, value]));
}

/** Prefers the system's `node` if it links to this Node.js: the link outlasts an upgrade, and its target may not. */
function searchPathOf({ root, nodeProgram }: Machine): string {
  const first = SYSTEM_PATH.map((folder) => join(root, folder, "node")).find(existsSync);
  const isThisOne = first !== undefined && realpathSync(first) === join(root, nodeProgram);
  // snapd deletes a revision after a few automatic refreshes.
  const folder = dirname(nodeProgram).replace(/(?<=\/snap\/[^/]+\/)x?\d+(?=\/)/, "current");
  return [...(isThisOne ? [] : [folder]), ...SYSTEM_PATH].join(":");
}
