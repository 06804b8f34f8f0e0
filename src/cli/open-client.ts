import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { fileText } from "../node/io/files/file-text.ts";
import type { KvClient } from "../client/client.ts";
import type { ClientCredentials, ClientModules, ClientOptions } from "../client/options.ts";
import { hasCode } from "../core/errors.ts";
import { CliError, EXIT } from "./exit-code.ts";
import { fileError } from "./files/file-error.ts";
import { deferParserOptimisation } from "./http-parser.ts";
import { endpointsOf, type EndpointFlags } from "./settings/global-flags.ts";
import { fallbackOf } from "./users/tokens.ts";

/** The client is imported only here: it loads its HTTP library, for which `kv --help` and `kv serve` need not wait. */
export async function openClient(
  flags: EndpointFlags,
  options: Omit<ClientOptions, keyof EndpointFlags> = {},
  modules: Pick<ClientModules, "onRateLimited"> = {},
): Promise<KvClient> {
  const client = await import("../client/client.ts");
  deferParserOptimisation();
  // A caller that passes the token may be overwriting its file.
  const tokenFile = options.token === undefined ? flags.tokenFile : undefined;
  const { token = options.token, ...credentials } = await credentialsOf({ ...flags, tokenFile });
  try {
    return new client.KvClient(
      // The user has typed the keys, and reads the errors.
      { ...options, endpoints: endpointsOf(flags), ...credentials, token, keysInErrors: true },
      { ...modules, plainErrors: true },
    );
  } catch (error) {
    // Without the usual advice for this code, which is about the options of a node.
    if (hasCode(error, "option-invalid")) throw new CliError(EXIT.usage, error.message);
    throw error;
  }
}

/** The text of each file that the flags name. */
export type FileCredentials = { readonly [Name in keyof ClientCredentials]?: string | undefined };

export async function credentialsOf(flags: EndpointFlags): Promise<FileCredentials> {
  const { tokenFile } = flags;
  const files = [flags.ca, flags.cert, flags.key, tokenFile];
  const [ca, cert, key, text] = await Promise.all(files.map(textOf));
  let token = text?.trim();
  if (token === "" && tokenFile !== undefined && existsSync(fallbackOf(tokenFile)))
    token = (await textOf(fallbackOf(tokenFile)))?.trim();
  if (token !== "") return { ca, cert, key, token };
  const advice =
    "An operator can issue a new token. If none is left: docs/operate/users.md#regain-access";
  throw new CliError(EXIT.usage, `the token file ${flags.tokenFile} is empty`, advice);
}

async function textOf(file: string | undefined): Promise<string | undefined> {
  if (file === undefined) return undefined;
  try {
    return fileText(await readFile(file));
  } catch (error) {
    throw fileError("read", file, error);
  }
}
