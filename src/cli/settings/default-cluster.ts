import { CliError, EXIT } from "../exit-code.ts";
import type { Env, Profile } from "./effective.ts";
import { NO_PROFILE, ProfileFile } from "./profile-file.ts";
import { listOf } from "./table.ts";

interface Situation {
  readonly env: Env;
  /** The endpoints of the `kv dev` that runs in the working directory. */
  readonly dev: string | undefined;
  readonly isTerminal: boolean;
}

/**
 * For a command that names no cluster, and so would go to that of the default profile. The user may mean one that they
 * have just started or created instead.
 *
 * A new cluster stops only commands at a terminal: scheduled scripts were written for the default, and must keep running.
 *
 * @throws CliError that says how to choose
 */
export async function checkDefaultCluster(
  { name, texts }: Profile,
  { dev, env, isTerminal }: Situation,
): Promise<void> {
  const isOfDev = (url: string): boolean =>
    listOf(dev ?? "").some((own) => own.endsWith(url.replace("localhost", "127.0.0.1")));
  if (dev !== undefined && !listOf(texts.get("endpoints") ?? "").every(isOfDev)) {
    throw new CliError(
      EXIT.usage,
      `kv dev runs in this directory, but the default profile '${name}' is for another cluster`,
      `Choose with --profile or KV_PROFILE: ${NO_PROFILE} for kv dev, or ${name}.`,
    );
  }
  const candidate = isTerminal ? await ProfileFile.of(env)?.candidate() : undefined;
  if (candidate === undefined) return;
  throw new CliError(
    EXIT.usage,
    `kv init has added the profile '${candidate}', but the default is still '${name}'`,
    `Choose the default with \`kv profile use ${candidate}\` or \`kv profile use ${name}\`, or add --profile to this command.`,
  );
}
