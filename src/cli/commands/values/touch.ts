import type { Command } from "commander";
import { KvError } from "../../../core/errors.ts";
import { EXIT } from "../../exit-code.ts";
import { openClient } from "../../open-client.ts";
import { keyName } from "../../output/json-bytes.ts";
import {
  addKeyArgument,
  addUpdateOptions,
  keyOf,
  ttlOrNone,
  type WriteFlags,
} from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";
import { reportWritten, withWriteId } from "../../output/written.ts";
import { withoutUndefined } from "../../../client/arguments.ts";

interface TouchFlags extends WriteFlags {
  readonly ttl: number | "none";
}

export function addTouch(program: KvCommand, shell: Shell): void {
  const command = program
    .command("touch")
    .summary("renew or remove a key's TTL")
    .description(
      "Renews or removes the TTL of a key in a strong bucket. The key gets a new ETag. Exit code 3: it has no " +
        "value.",
    );
  addUpdateOptions(
    addKeyArgument(command).requiredOption(
      "--ttl <SECONDS>",
      "the value expires this many seconds from now; 'none' removes the TTL",
      ttlOrNone,
    ),
  ).examples(
    "kv touch session-7 -b sessions --ttl 1800",
    "kv touch session-7 -b sessions --ttl none   # never expires",
  );
  command.run(async (output, text: string, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<TouchFlags>();
    const key = keyOf(text, flags.keyEncoding);
    const { bucket, ifMatch, ttl, timeout: timeoutMs } = flags;
    await using client = await openClient(flags);
    const options = withoutUndefined({ bucket, ifMatch, timeoutMs, signal: shell.signal });
    const written = await withWriteId(flags, (identity) =>
      client.touch(key, { ...options, ...identity, ttlSeconds: ttl === "none" ? null : ttl }),
    );
    if (written.kind === "absent") {
      const { kind: _, ...data } = written;
      throw new KvError("key-not-found", `${keyName(key)} in bucket '${bucket}'`, data);
    }
    const { expiresAt } = written;
    const until = expiresAt === undefined ? "" : ` until ${expiresAt}`;
    const note =
      ttl === "none" ? `removed the TTL of ${keyName(key)}` : `renewed ${keyName(key)}${until}`;
    const fields = { expiresAt: expiresAt ?? null };
    await reportWritten(output, { bucket, key, written, note, fields });
    return EXIT.ok;
  });
}
