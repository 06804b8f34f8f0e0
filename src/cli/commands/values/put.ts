import { fstatSync } from "node:fs";
import { Argument, Option, type Command } from "commander";
import { VALUE_BYTES_MAX } from "../../../core/buckets/bucket.ts";
import { KvError } from "../../../core/errors.ts";
import { countAfterDashes } from "../../after-dashes.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { openClient } from "../../open-client.ts";
import { keyName } from "../../output/json-bytes.ts";
import {
  addKeyArgument,
  addSingleWriteOptions,
  keyOf,
  ttlOrNone,
  wordBytes,
  type WriteFlags,
} from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { LeadingSlashWarning } from "../../rows/leading-slash-warning.ts";
import type { Shell } from "../../shell.ts";
import { reportWritten, withWriteId } from "../../output/written.ts";
import { checkNotFileName, readInput } from "./input.ts";
import { withoutUndefined } from "../../../client/arguments.ts";

interface PutFlags extends WriteFlags {
  readonly contentType?: string;
  readonly ttl?: number | "none";
  readonly ifAbsent?: boolean;
  readonly keepTtl?: boolean;
  readonly lease?: boolean;
}

export function addPut(program: KvCommand, shell: Shell): void {
  const command = program
    .command("put")
    .summary("store a value under a key")
    .description(
      "Stores a value under a key. Without VALUE it reads stdin. A VALUE that begins with - or @ needs -- before it. " +
        "After exit code 6 or 130 the write may have " +
        "been applied: repeat it with --write-id.",
    );
  addSingleWriteOptions(
    addKeyArgument(command).addArgument(
      new Argument("[VALUE]", "the value, or - for stdin; after --, always the value"),
    ),
  )
    .addOption(
      new Option(
        "--if-absent",
        "write only if the key has no value; of several clients that try, one succeeds (strong buckets)",
      ).conflicts("ifMatch"),
    )
    .option("--content-type <TYPE>", "stored with the value and returned with it")
    .option(
      "--ttl <SECONDS>",
      "the value expires after this many seconds, such as 60 or 0.5; 'none' overrides the bucket's TTL",
      ttlOrNone,
    )
    .option(
      "--keep-ttl",
      "keep the key's expiry; --ttl then applies only to a new key (strong buckets)",
    )
    .option(
      "--lease",
      "with a condition and --ttl: take a lock, which no wall clock ends and bulk commands skip",
    )
    .examples(
      "kv put greeting hello",
      "kv put logo --content-type image/png < logo.png",
      "date | kv put now -",
      "kv put session-7 token --ttl 3600",
      'kv put -- "$key" "$value"        # after --, a value may begin with - or @',
      "kv put cart '2 apples' -b carts --causal-context AW…   # replaces what that read returned",
      "kv put job-7 $HOSTNAME -b locks --if-absent --ttl 60 --lease && echo mine   # a lock, for a minute",
    );
  command.run(
    async (output, text: string, arg: string | undefined, _flags: unknown, self: Command) => {
      const flags = self.optsWithGlobals<PutFlags>();
      const key = keyOf(text, flags.keyEncoding);
      const { bucket, w, durability, causalContext: context, contentType, ttl } = flags;
      const { ifMatch, ifAbsent } = flags;
      if (flags.lease === true) checkLease(flags);
      const value = await valueOf(arg, { isLiteral: countAfterDashes(self) > 0 }, shell);
      await using client = await openClient(flags);
      const ttlSeconds = ttl === "none" ? null : ttl;
      const content = { contentType, ttlSeconds, keepTtl: flags.keepTtl, lease: flags.lease };
      const options = withoutUndefined({
        bucket,
        w,
        durability,
        context,
        ifMatch,
        ifAbsent,
        ...content,
      });
      const limits = { timeoutMs: flags.timeout, signal: shell.signal };
      const written = await withWriteId(flags, (identity) =>
        client.put(key, value, { ...options, ...limits, ...identity }),
      );
      await reportWritten(output, { bucket, key, written, note: `stored ${keyName(key)}` });
      const slashes = new LeadingSlashWarning();
      slashes.add(bucket, key);
      await slashes.print(flags, output, shell.signal);
      return EXIT.ok;
    },
  );
}

function checkLease({ ifAbsent, ifMatch, ttl }: PutFlags): void {
  if ((ifAbsent === true || ifMatch !== undefined) && typeof ttl === "number") return;
  throw new CliError(EXIT.usage, "--lease needs --if-absent or --if-match, and a --ttl");
}

async function valueOf(
  arg: string | undefined,
  { isLiteral }: { readonly isLiteral: boolean },
  shell: Shell,
): Promise<Uint8Array> {
  if (arg === undefined && shell.stdin.isTTY === true) {
    throw new CliError(
      EXIT.usage,
      "no value is given",
      "Give VALUE, or pipe the value into stdin.",
    );
  }
  if (arg !== undefined && (isLiteral || arg !== "-")) {
    if (!isLiteral) checkNotFileName(arg, "kv put KEY < FILE");
    return wordBytes(arg, "Pipe the value into stdin.");
  }
  const tooLarge = new KvError(
    "value-too-large",
    `the value has more than ${VALUE_BYTES_MAX} bytes, the limit for any bucket`,
  );
  const value = await readInput(undefined, { bytesMax: VALUE_BYTES_MAX, tooLarge }, shell);
  if (arg !== undefined || value.length > 0 || isEmptyFile(shell.stdin)) return value;
  // Under cron, `kv put KEY $UNSET` would otherwise replace the key's value with nothing.
  throw new CliError(
    EXIT.usage,
    "no value is given, and stdin is empty",
    "To store an empty value, give '' or - as VALUE.",
  );
}

/** As in `kv put KEY < FILE`. What cron and a failed command give is a device or a pipe. */
function isEmptyFile({ fd }: Shell["stdin"]): boolean {
  const found = fd === undefined ? undefined : fstatSync(fd);
  return found?.isFile() === true && found.size === 0;
}
