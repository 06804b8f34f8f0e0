import type { Command } from "commander";
import type { KvClient } from "../../client/client.ts";
import type { CallOptions } from "../../client/calls/call-options.ts";
import { openClient } from "../open-client.ts";
import { keyFields, keyName } from "../output/json-bytes.ts";
import { addKeyArgument, keyOf, type KeyFlags } from "../key-options.ts";
import type { KvCommand } from "../kv-command.ts";
import type { Output } from "../output/output.ts";
import { shellWord } from "../output/quoting.ts";
import type { SettingName } from "../settings/table.ts";
import type { Shell } from "../shell.ts";

/** The default timeout of an inspection. If a replica hangs, the inspection takes this long. */
const INSPECT_TIMEOUT_MS = 3_000;

export interface Inspection {
  readonly client: KvClient;
  readonly key: Uint8Array;
  readonly options: CallOptions;
  /** The key's fields in JSON output. */
  readonly named: { readonly bucket: string } & ReturnType<typeof keyFields>;
  /** The key's name in text output. */
  readonly title: string;
  /** The command that would repair it. */
  readonly repair: string;
}

/** The shared part of the `kv key` commands: adds the key options, and opens a client for the action. */
export function inspectKey(
  command: KvCommand,
  shell: Shell,
  inspect: (output: Output, inspect: Inspection) => Promise<number>,
): void {
  addKeyArgument(command).run(async (output, text: string, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<KeyFlags>();
    const { bucket, keyEncoding, timeout: timeoutMs = INSPECT_TIMEOUT_MS } = flags;
    const key = keyOf(text, keyEncoding);
    await using client = await openClient(flags);
    return await inspect(output, {
      client,
      key,
      options: { bucket, timeoutMs, signal: shell.signal },
      named: { bucket, ...keyFields(key) },
      title: `${keyName(key)} in bucket ${bucket}`,
      repair: repairCommand(text, self),
    });
  });
}

/** The flags that select the key, the cluster and the credentials. */
const FLAGS: Readonly<
  Record<Exclude<SettingName, "timeout" | "output"> | "profile" | "keyEncoding", string>
> = {
  endpoints: "-e",
  ca: "--ca",
  cert: "--cert",
  key: "--key",
  tokenFile: "--token-file",
  profile: "--profile",
  bucket: "-b",
  keyEncoding: "--key-encoding",
};

/** Repeats the flags that were given. Variables and the profile in use apply to the command anyway. */
function repairCommand(text: string, command: Command): string {
  const values = new Map(Object.entries(command.optsWithGlobals()));
  const flags = Object.entries(FLAGS)
    .filter(([name]) => command.getOptionValueSourceWithGlobals(name) === "cli")
    .flatMap(([name, flag]) => [flag, String(values.get(name))]);
  const key = text.startsWith("-") ? ["--", text] : [text];
  return ["kv key repair", ...[...flags, ...key].map(shellWord)].join(" ");
}
