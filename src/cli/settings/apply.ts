import type { Command } from "commander";
import type { Shell } from "../shell.ts";
import { checkDefaultCluster } from "./default-cluster.ts";
import type { GlobalFlags } from "./global-flags.ts";
import {
  effectiveSettings,
  withheldCredentials,
  type Effective,
  type Env,
  type Profile,
} from "./effective.ts";
import { refuseEmptyTargets } from "./empty-variables.ts";
import { chosenProfile } from "./profile-file.ts";
import { ENDPOINTS_DEFAULT, SETTING_NAMES, type SettingName } from "./table.ts";
import { usersFileOf } from "./users-file.ts";

/** Top-level commands that load no profile: they contact no node, or are needed to repair the profiles file. */
const WITHOUT_PROFILE = new Set([
  "init",
  "cert",
  "rotate",
  "serve",
  "dev",
  "version",
  "profile",
  "check",
  "completion",
]);

/** For these commands the endpoints are the subject and not a way to the cluster, so their default never grows. */
const WITHOUT_FAILOVER = new Set(["debug profile", "proxy-config"]);

/** These read only files, and take only their output format from the profile. */
export const OF_FILES = ["backup ls", "backup verify", "test report"];

/** These read the profile, but send nothing to its cluster. */
const WITHOUT_REQUESTS = new Set(["config show", "install", ...OF_FILES]);

/** Endpoints that replace the fixed default; undefined if there are none. */
type FindEndpoints = (env: Env) => Promise<string | undefined>;

/**
 * Sets every option that the command line leaves open to the value of its variable or of the profile.
 * @returns the note on credentials that are not used, if there are any
 */
export async function applySettings(
  command: Command,
  { env, stderr }: Pick<Shell, "env" | "stderr">,
  devEndpoints: FindEndpoints,
): Promise<string | undefined> {
  const chain = chainOf(command);
  const needsProfile =
    !WITHOUT_PROFILE.has(chain.at(-2)?.name() ?? "") && usersFileOf(command, env) === undefined;
  if (needsProfile && !OF_FILES.includes(pathOf(command))) refuseEmptyTargets(command, chain, env);
  const profile = needsProfile ? await profileFor(command, env) : undefined;
  const settings = await resolveSettings(command, { env, profile, devEndpoints });
  const usesDefaultCluster =
    profile?.isExplicit === false &&
    (env["KV_PROFILE"] ?? "") === "" &&
    settings.some(({ name, origin }) => name === "endpoints" && origin === "profile");
  if (usesDefaultCluster && !WITHOUT_REQUESTS.has(pathOf(command))) {
    const dev = await devEndpoints(env);
    await checkDefaultCluster(profile, { env, dev, isTerminal: stderr.isTTY === true });
  }
  for (const { name, value, origin } of settings) {
    if (origin === "flag" || value === null) continue;
    const owner = chain.find(({ options }) => options.some((one) => one.attributeName() === name));
    owner?.setOptionValueWithSource(name, value, origin);
  }
  return withheldCredentials({ flags: explicitFlags(command), env, profile });
}

/** The effective settings for this command line, and the profile in use. */
export async function settingsOf(
  command: Command,
  env: Env,
  devEndpoints: FindEndpoints,
): Promise<{ profile: Profile | undefined; settings: readonly Effective[] }> {
  const profile = await profileFor(command, env);
  return { profile, settings: await resolveSettings(command, { env, profile, devEndpoints }) };
}

async function resolveSettings(
  command: Command,
  {
    env,
    profile,
    devEndpoints,
  }: { env: Env; profile: Profile | undefined; devEndpoints: FindEndpoints },
): Promise<readonly Effective[]> {
  const settings = effectiveSettings({ flags: explicitFlags(command), env, profile });
  const isUnset = ({ name, origin, value }: Effective): boolean =>
    name === "endpoints" && origin === "default" && value === ENDPOINTS_DEFAULT;
  if (!settings.some(isUnset) || WITHOUT_FAILOVER.has(pathOf(command))) return settings;
  const value = await devEndpoints(env);
  if (value === undefined) return settings;
  return settings.map((one) => (isUnset(one) ? { ...one, value, from: "kv dev" } : one));
}

/** Such as `debug profile`. */
function pathOf(command: Command): string {
  return chainOf(command)
    .slice(0, -1)
    .map((one) => one.name())
    .toReversed()
    .join(" ");
}

export function explicitFlags(command: Command): ReadonlyMap<SettingName, string | number> {
  const values = new Map(Object.entries(command.optsWithGlobals()));
  return new Map(
    SETTING_NAMES.flatMap((name): [SettingName, string | number][] => {
      const value: unknown = values.get(name);
      if (command.getOptionValueSourceWithGlobals(name) !== "cli") return [];
      return typeof value === "string" || typeof value === "number" ? [[name, value]] : [];
    }),
  );
}

/** For commands that take long: a timeout that was saved for short ones must not end them. */
export function explicitTimeout(command: Command): number | undefined {
  const timeout = explicitFlags(command).get("timeout");
  return typeof timeout === "number" ? timeout : undefined;
}

/** For each request of a bulk command: the variable or the profile may raise its default, but not lower it. */
export function bulkTimeout(command: Command, defaultMs: number): number {
  const { timeout = 0 } = command.optsWithGlobals<{ readonly timeout?: number }>();
  return explicitTimeout(command) ?? Math.max(timeout, defaultMs);
}

/** Whether the bucket was given on the command line, where it overrides the buckets named in a file. */
export function isBucketTyped(command: Command): boolean {
  return explicitFlags(command).has("bucket");
}

function profileFor(command: Command, env: Env): Promise<Profile | undefined> {
  return chosenProfile(command.optsWithGlobals<GlobalFlags>().profile, env);
}

/** The command, its group and the program. */
export function chainOf(command: Command): readonly Command[] {
  const { parent } = command;
  return parent === null ? [command] : [command, ...chainOf(parent)];
}
