import type { Command } from "commander";
import type { QuorumChoice } from "../../../client/calls/call-options.ts";
import type { KvClient, KeyValue } from "../../../client/client.ts";
import type { Found } from "../../../client/responses/reading.ts";
import { utf8Text, utf8 } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { LIST_LIMIT_MAX } from "../../../ports/operations.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { momentOption } from "../../history/options.ts";
import { ListPrinter } from "../../listing/list-printer.ts";
import { PlainNames } from "../../listing/plain-names.ts";
import { PlainValues } from "../../listing/plain-values.ts";
import { openClient } from "../../open-client.ts";
import { hasSiblings } from "../../output/has-siblings.ts";
import { keyFields, keyName } from "../../output/json-bytes.ts";
import {
  addKeyArgument,
  addReadQuorum,
  keyOf,
  wholeNumber,
  type KeyFlags,
} from "../../key-options.ts";
import { mergedJson } from "../../output/merged-json.ts";
import type { Output } from "../../output/output.ts";
import type { KvCommand } from "../../kv-command.ts";
import { readingJson } from "../../output/reading-json.ts";
import type { Shell } from "../../shell.ts";
import { escapeControls } from "../../output/terminal-text.ts";
import { BULK_OPTIONS } from "../../rows/row-client.ts";

const LINE_FEED = 10;

interface GetFlags extends KeyFlags {
  readonly r?: QuorumChoice;
  readonly sibling?: string;
  readonly prefix?: string;
  readonly limit?: number;
  readonly at?: string;
}

export function addGet(program: KvCommand, shell: Shell): void {
  const command = program
    .command("get")
    .summary("print the value of a key, or of many")
    .description(
      "Prints the value of a key. Exit code 3: it has no value. 4: it has siblings, which -o json prints with " +
        "their causal context. A set or a map of counts is printed merged, as JSON.\n\n" +
        "With --prefix, prints many keys with their values, and exits with 4 if it leaves out siblings. To copy keys, use kv export.",
    );
  addReadQuorum(addKeyArgument(command, "[KEY]"))
    .option("--prefix <TEXT>", "print all keys that begin with this text, with their values")
    .option("--limit <COUNT>", "with --prefix: print at most this many keys", wholeNumber)
    .option("--sibling <VERSION>", "print only the sibling with this version, as listed by -o json")
    .addOption(momentOption("--at", "print what it was at this time").conflicts(["r", "sibling"]))
    .examples(
      "kv get greeting",
      "kv get logo > logo.png",
      "kv get greeting -o json          # with its metadata; base64 if the value is not text",
      "kv get greeting -r all           # read from every replica",
      "kv get cart -b carts -o json     # its siblings, and the context for a put that merges them",
      "kv get --prefix user/ -o jsonl",
      'kv get app/limit -b config --at "10m ago"',
    );
  command.run(async (output, text: string | undefined, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<GetFlags>();
    checkChoice(text, flags);
    if (text === undefined) {
      const { prefix = "" } = flags;
      await using client = await openClient(flags, BULK_OPTIONS);
      return await getMany({ ...flags, prefix }, { client, output, signal: shell.signal });
    }
    const key = keyOf(text, flags.keyEncoding);
    const { bucket, r, timeout, sibling, at } = flags;
    await using client = await openClient(flags);
    const limits = { timeoutMs: timeout, signal: shell.signal };
    const reading = await client.get(key, { bucket, r, version: sibling, at, ...limits });
    const { forPrograms } = output;
    const printJson = () => output.json({ bucket, ...keyFields(key), ...readingJson(reading) });
    const merged = sibling === undefined ? mergedJson(reading) : undefined;
    if (merged !== undefined) {
      await (forPrograms ? printJson() : output.data(`${JSON.stringify(merged)}\n`));
      return EXIT.ok;
    }
    switch (reading.kind) {
      case "absent":
        if (!forPrograms || reading.context === undefined) {
          const why = `${keyName(key)} in bucket '${bucket}': ${reading.detail}`;
          // Not `key-not-found`, whose title would be wrong: the key may have other siblings.
          if (sibling !== undefined) throw new CliError(EXIT.notFound, why);
          throw new KvError("key-not-found", why);
        }
        await printJson();
        return EXIT.notFound;
      case "siblings":
        if (!forPrograms) throw hasSiblings(reading);
        await printJson();
        return EXIT.conflict;
      case "value":
        if (forPrograms) await printJson();
        else await printRaw(reading, output, shell);
        return EXIT.ok;
    }
  });
}

/** @throws CliError unless exactly one of KEY and --prefix is given, with options that apply to it */
function checkChoice(key: string | undefined, { prefix, limit, sibling }: GetFlags): void {
  if (key === undefined && prefix === undefined) {
    const detail = "missing required argument 'KEY', or --prefix for all keys with a prefix";
    throw new CliError(EXIT.usage, detail);
  }
  if (key !== undefined && prefix !== undefined) {
    throw new CliError(EXIT.usage, "give a single KEY or --prefix, not both");
  }
  if (limit !== undefined && prefix === undefined) {
    throw new CliError(EXIT.usage, "--limit requires --prefix: a single KEY has nothing to limit");
  }
  if (sibling !== undefined && prefix !== undefined) {
    throw new CliError(EXIT.usage, "--sibling requires a single KEY, not --prefix");
  }
}

function isPlain(value: Uint8Array): boolean {
  const text = utf8Text(value);
  return text !== undefined && escapeControls(text) === text;
}

async function printRaw(found: Found, output: Output, { stdout }: Shell): Promise<void> {
  await output.data(found.value);
  // Only on a terminal: a file or a pipe gets exactly what is stored.
  if (stdout.isTTY === true && found.value.at(-1) !== LINE_FEED) await output.data("\n");
  if (stdout.isTTY === true && !isPlain(found.value)) {
    await output.note(
      "non-printable bytes are shown escaped or replaced; a file or a pipe gets the exact bytes",
    );
  }
  if (found.contentEncoding !== undefined) {
    await output.note(`the value is stored with content encoding '${found.contentEncoding}'`);
  }
}

interface GetManyFlags extends KeyFlags {
  readonly prefix: string;
  readonly limit?: number;
  readonly r?: QuorumChoice;
  readonly at?: string;
}

/** Prints all keys that begin with a prefix, each with its value. */
async function getMany(
  { bucket, prefix, keyEncoding, limit = Infinity, r, at, timeout }: GetManyFlags,
  { client, output, signal }: { client: KvClient; output: Output; signal: AbortSignal },
): Promise<number> {
  const [names, values] = [new PlainNames(), new PlainValues()];
  const printer = new ListPrinter<KeyValue>(output, {
    line: (entry) => `${names.of(entry.key)}\t${values.of(entry)}`,
    json: ({ key, ...found }) => {
      const bytes = typeof key === "string" ? utf8(key) : key;
      return { bucket, ...keyFields(bytes), ...readingJson(found) };
    },
  });
  let left = limit;
  const pages = client.list({
    bucket,
    prefix: keyOf(prefix, keyEncoding),
    r,
    at,
    pageLimit: Math.min(left, LIST_LIMIT_MAX),
    timeoutMs: timeout,
    signal,
    values: true,
  });
  for await (const { entries } of pages) {
    const some = entries.slice(0, left);
    await printer.print(some);
    left -= some.length;
    if (left === 0) break;
  }
  await printer.end();
  await names.report(output);
  await values.report(output);
  return values.hasOmitted ? EXIT.conflict : EXIT.ok;
}
