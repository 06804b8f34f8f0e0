import { resolve } from "node:path";
import {
  DEV_NEMESIS,
  loadClusterControl,
  type ClusterControl,
} from "../../test-bench/nemesis/cluster-control.ts";
import { InvalidNemesis, NemesisError } from "../../test-bench/nemesis/fault-actions.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { credentialsOf } from "../open-client.ts";
import { shellWord } from "../output/quoting.ts";
import { endpointsOf, type EndpointFlags } from "../settings/global-flags.ts";
import type { Shell } from "../shell.ts";

export interface OpenNemesis {
  readonly control: ClusterControl;
  /** The arguments of the `kv` command that heals this cluster from another process. */
  readonly healArguments: readonly string[];
}

/** @param nemesis the value of `--nemesis` @throws CliError */
export async function openNemesis(
  nemesis: string,
  flags: EndpointFlags,
  { env }: Pick<Shell, "env">,
): Promise<OpenNemesis> {
  const { token } = await credentialsOf(flags);
  // Only this nemesis uses the endpoints. With another, they may be those of another store.
  const options = { endpoints: nemesis === DEV_NEMESIS ? endpointsOf(flags) : [], token, env };
  const control = await loadClusterControl(nemesis, options).catch((error: unknown) => {
    throw asCliError(error);
  });
  const where =
    nemesis === DEV_NEMESIS
      ? [nemesis, ...connectionArguments(flags, control.endpoints ?? options.endpoints)]
      : [resolve(nemesis)];
  return { control, healArguments: ["test", "heal", "--nemesis", ...where] };
}

/** As a user would type it. */
export function kvCommand(words: readonly string[]): string {
  return ["kv", ...words].map(shellWord).join(" ");
}

/** The flags with which another `kv` command reaches the same cluster. */
export function connectionArguments(
  { ca, cert, key, tokenFile }: EndpointFlags,
  endpoints: readonly string[],
): readonly string[] {
  const files = Object.entries({
    "--ca": ca,
    "--cert": cert,
    "--key": key,
    "--token-file": tokenFile,
  });
  const args = files.flatMap(([flag, file]) => (file === undefined ? [] : [flag, file]));
  return ["-e", endpoints.join(","), ...args];
}

/** A failure of the nemesis is not a bug in kv. Other errors are returned unchanged. */
export function asCliError(error: unknown): unknown {
  if (!(error instanceof NemesisError)) return error;
  return new CliError(error instanceof InvalidNemesis ? EXIT.usage : EXIT.internal, error.message);
}
