import { Argument, InvalidArgumentError, Option, type Command } from "commander";
import type { QuorumChoice } from "../client/calls/call-options.ts";
import type { Durability } from "../core/buckets/bucket.ts";
import { fromBase64url, utf8 } from "../core/encoding/bytes.ts";
import { hasCode } from "../core/errors.ts";
import { TTL_FORM, ttlSecondsOf } from "../core/version/ttl-text.ts";
import { CliError, EXIT } from "./exit-code.ts";
import type { GlobalFlags } from "./settings/global-flags.ts";
import type { KvCommand } from "./kv-command.ts";
import { SETTINGS, docOf, wholeNumberOf } from "./settings/table.ts";
import { ADAPTIVE, type Concurrency } from "./rows/concurrency.ts";

export interface KeyFlags extends GlobalFlags {
  readonly bucket: string;
  readonly timeout?: number;
  readonly keyEncoding: "utf8" | "base64url";
}

export interface WriteFlags extends KeyFlags {
  readonly w?: QuorumChoice;
  readonly durability?: Durability;
  readonly writeId?: string;
  readonly causalContext?: string;
  readonly ifMatch?: string;
}

/** For commands that take a key from the command line, and for those that take many from a file. */
export function addBucketOptions(command: KvCommand): KvCommand {
  return addTimeout(
    command.option("-b, --bucket <NAME>", docOf("bucket"), SETTINGS.bucket.default),
  );
}

/**
 * The default timeout of a cluster change. While a member is unreachable, a change must wait until that member's
 * configuration lease has expired.
 */
export const CHANGE_MS_MAX = 20_000;

export function addTimeout(command: KvCommand): KvCommand {
  return command.option(
    "--timeout <MS>",
    "timeout of a request, usually including retries",
    wholeNumber,
  );
}

export function addKeyArgument(command: KvCommand, argument = "<KEY>"): KvCommand {
  return addBucketOptions(command.addArgument(new Argument(argument, "the key"))).addOption(
    new Option("--key-encoding <ENCODING>", "how KEY is written; base64url can name any bytes")
      .choices(["utf8", "base64url"])
      .default("utf8"),
  );
}

export function addReadQuorum(command: KvCommand): KvCommand {
  return command.option(
    "-r <COUNT>",
    `replicas that must respond, except in strong buckets: ${QUORUMS}`,
    quorum,
  );
}

export function addWriteOptions(command: KvCommand): KvCommand {
  return command
    .option(
      "-w <COUNT>",
      `replicas that must acknowledge, except in strong buckets: ${QUORUMS}`,
      quorum,
    )
    .addOption(
      new Option(
        "--durability <MODE>",
        "sync: fsynced before it is acknowledged; async: handed to the operating system; not for strong buckets",
      ).choices(["sync", "async"]),
    );
}

export function addSingleWriteOptions(command: KvCommand): KvCommand {
  return addUpdateOptions(addWriteOptions(command)).option(
    "--causal-context <CONTEXT>",
    "replace only what the read with this context returned (siblings buckets)",
    causalContext,
  );
}

function causalContext(text: string): string {
  if (text !== "") return text;
  throw new InvalidArgumentError(
    "Give the context that `kv get KEY -o json` prints, or omit the flag.",
  );
}

/** The write options that apply in a strong bucket. */
export function addUpdateOptions(command: KvCommand): KvCommand {
  return command
    .option(
      "--write-id <ID>",
      "idempotency key: retry this earlier write; remembered for up to 10 minutes",
    )
    .option(
      "--if-match <ETAG>",
      "only if the key still has this ETag, or any value if '*' (strong buckets)",
      etagText,
    );
}

/** An ETag includes its quotes, which a shell easily removes: they are put back. */
export function etagText(text: string): string {
  return text === "*" || text.includes('"') ? text : `"${text}"`;
}

export function keyOf(text: string, encoding: KeyFlags["keyEncoding"]): Uint8Array {
  if (encoding === "utf8") {
    return wordBytes(text, "Write the key as base64url, with --key-encoding base64url.");
  }
  const key = fromBase64url(text);
  if (key === undefined)
    throw new CliError(
      EXIT.usage,
      `the key is not unpadded base64url, which --key-encoding base64url requires`,
    );
  return key;
}

/**
 * The bytes of a word on the command line. Node.js replaces whatever is not UTF-8 by U+FFFD, so that
 * different keys would become one. Words with that character are therefore rejected, with advice on how
 * to give them instead.
 */
export function wordBytes(text: string, advice: string): Uint8Array {
  if (!text.includes("\uFFFD")) return utf8(text);
  throw new CliError(EXIT.usage, `'${text}' was not UTF-8 on the command line`, advice);
}

export const QUORUMS = "a number, one, quorum or all (default: the bucket's)";

export function quorum(text: string): QuorumChoice {
  if (text === "one" || text === "quorum" || text === "all") return text;
  if (/^[1-9]\d{0,3}$/.test(text)) return Number(text);
  throw new InvalidArgumentError(
    "It must be a number of replicas (1 or more), or 'one', 'quorum' or 'all'.",
  );
}

/** Each concurrent row costs memory, even before the first one is read. */
const CONCURRENCY_MAX = 10_000;

/** @param what such as "rows written" */
export function concurrencyOption(what: string): Option {
  return new Option("--concurrency <COUNT>", `the most ${what} concurrently`)
    .argParser(parseConcurrency)
    .default(ADAPTIVE, `adapts, from ${ADAPTIVE.base} to ${ADAPTIVE.max}`);
}

function parseConcurrency(text: string): Concurrency {
  const value = wholeNumber(text);
  if (value <= CONCURRENCY_MAX) return { base: value, max: value };
  throw new InvalidArgumentError(`It must be at most ${CONCURRENCY_MAX}.`);
}

export function ttlSeconds(text: string): number {
  const seconds = ttlSecondsOf(text);
  if (seconds !== undefined) return seconds;
  throw new InvalidArgumentError(`It must be ${TTL_FORM}.`);
}

/** Commander would replace a `null` with an empty string. */
export function ttlOrNone(text: string): number | "none" {
  return text === "none" ? text : ttlSeconds(text);
}

/** Otherwise the last would silently win, and the keys that the others select would stay. */
export function givenOnce(text: string, earlier: string | undefined): string {
  if (earlier === undefined) return text;
  throw new InvalidArgumentError("The option can be given only once.");
}

/** Whether a value is one of the command's options, also with its value attached, as in `--bucket=logs` and `-blogs`. */
export function isOption(text: string, command: Command | null): boolean {
  if (command === null) return false;
  const [name] = text.split("=");
  return (
    command.options.some(({ long, short }) => name === long || (short && text.startsWith(short))) ||
    isOption(text, command.parent)
  );
}

export function flagParser<T>(parse: (text: string) => T): (text: string) => T {
  return (text) => {
    try {
      return parse(text);
    } catch (error) {
      if (!hasCode(error, "option-invalid")) throw error;
      throw new InvalidArgumentError(`${error.message}.`);
    }
  };
}

export function wholeNumber(text: string): number {
  const value = wholeNumberOf(text);
  if (value !== undefined) return value;
  throw new InvalidArgumentError("It must be a whole number, 1 or more.");
}
