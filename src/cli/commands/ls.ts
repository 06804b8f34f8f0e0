import { Option, type Command } from "commander";
import type { QuorumChoice, ListOptions } from "../../client/calls/call-options.ts";
import type { KeyMetadata, ListPage, MetadataPage } from "../../client/client.ts";
import { keyBytes } from "../../client/calls/target.ts";
import { base64url } from "../../core/encoding/bytes.ts";
import { orderOf } from "../../core/listing/key-range.ts";
import { LIST_LIMIT_MAX } from "../../ports/operations.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { momentOption } from "../history/options.ts";
import { openClient } from "../open-client.ts";
import {
  addBucketOptions,
  addReadQuorum,
  keyOf,
  wholeNumber,
  type KeyFlags,
} from "../key-options.ts";
import type { KvCommand } from "../kv-command.ts";
import { ListPrinter } from "../listing/list-printer.ts";
import { PlainNames } from "../listing/plain-names.ts";
import type { Output } from "../output/output.ts";
import type { Shell } from "../shell.ts";
import { BULK_OPTIONS } from "../rows/row-client.ts";
import { ttlText, typeText } from "../../health/usage-text.ts";
import { sizeText } from "../../core/config/byte-size.ts";

interface LsFlags extends KeyFlags {
  readonly prefix?: string;
  readonly delimiter?: string;
  readonly start?: string;
  readonly end?: string;
  readonly reverse?: boolean;
  readonly limit?: number;
  readonly long?: boolean;
  readonly count?: boolean;
  readonly r?: QuorumChoice;
  readonly at?: string;
}

interface Listed {
  readonly key: string | Uint8Array;
  readonly metadata?: KeyMetadata | undefined;
  readonly isFolder?: boolean;
}

const NOT_WITH_AT = ["delimiter", "start", "end", "reverse", "count", "r"];

export function addLs(program: KvCommand, shell: Shell): void {
  const command = program
    .command("ls")
    .argument("[PREFIX]", "same as --prefix")
    .summary("list the keys of a bucket")
    .description(
      "Lists the keys of a bucket in byte order, binary ones as base64url. Use -o jsonl in scripts. The list is " +
        "not a snapshot, and is incomplete after an error.",
    )
    .option("--prefix <TEXT>", "list only keys that begin with this text")
    .option(
      "-d, --delimiter <TEXT>",
      "list folders: of keys that contain this text after the prefix, print only their common start, up to and including it",
    )
    .option("--start <KEY>", "list only keys from this one up, inclusive")
    .option("--end <KEY>", "list only keys below this one")
    .option("--reverse", "list the same keys in descending order")
    .option("-l, --long", "also print each value's size, TTL and content type, without reading it")
    .option("--limit <COUNT>", "list at most this many keys and folders", wholeNumber)
    .addOption(
      new Option("--count", "print only the number of keys").conflicts([
        "delimiter",
        "long",
        "reverse",
      ]),
    )
    .addOption(
      momentOption("--at", "list the keys that existed at this time").conflicts(NOT_WITH_AT),
    );
  addReadQuorum(addBucketOptions(command))
    .addOption(
      new Option(
        "--key-encoding <ENCODING>",
        "how the prefix, delimiter, start and end are written",
      )
        .choices(["utf8", "base64url"])
        .default("utf8"),
    )
    .examples(
      "kv ls",
      "kv ls --prefix user/ --limit 10",
      "kv ls user/42/ --reverse --limit 10",
      "kv ls photos/ --delimiter /",
      "kv ls --long",
      'kv ls app/ -b config --at "10m ago"',
      "kv ls user/ --count",
      "kv ls --start a --end n -o jsonl > keys.jsonl && kv export copy.jsonl --keys keys.jsonl",
    );
  command.run(async (output, argument: string | undefined, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<LsFlags>();
    if (argument !== undefined && flags.prefix !== undefined) {
      throw new CliError(EXIT.usage, "give the prefix once, as PREFIX or as --prefix");
    }
    const isEncoded = self.getOptionValueSource("keyEncoding") === "cli";
    const encodable = argument ?? flags.prefix ?? flags.delimiter ?? flags.start ?? flags.end;
    if (isEncoded && encodable === undefined) {
      await output.warn("--key-encoding has no effect: it applies to a prefix, and none is given");
    }
    const prefix = keyOf(argument ?? flags.prefix ?? "", flags.keyEncoding);
    const { bucket } = flags;
    await using client = await openClient(flags, BULK_OPTIONS);
    const options = { bucket, prefix, ...optionsOf(flags), signal: shell.signal };
    if (flags.count === true) {
      const count = await client.countKeys({ ...options, limit: flags.limit });
      await (output.forPrograms ? output.json({ bucket, count }) : output.data(`${count}\n`));
      return EXIT.ok;
    }
    const pageLimit = Math.min(flags.limit ?? Infinity, LIST_LIMIT_MAX);
    await printKeys(client.list({ ...options, pageLimit }), flags, output);
    return EXIT.ok;
  });
}

async function printKeys(
  pages: AsyncIterable<ListPage & Partial<MetadataPage>>,
  { bucket, limit = Infinity, long, reverse }: LsFlags,
  output: Output,
): Promise<void> {
  const names = new PlainNames();
  const printer = new ListPrinter<Listed>(output, {
    line: ({ key, metadata }) =>
      long === true
        ? `${output.plain(metadataColumns(metadata, Date.now()))}  ${names.of(key)}`
        : names.of(key),
    // Names the bucket even if it is 'default': a command that reads the line may use another one, by -b or a profile.
    json: ({ key, metadata, isFolder }) => {
      const name = isFolder === true ? "prefix" : "key";
      const named = typeof key === "string" ? { [name]: key } : { [`${name}64`]: base64url(key) };
      return { bucket, ...named, ...metadata };
    },
  });
  let left = limit;
  for await (const page of pages) {
    const some = itemsOf(page, reverse).slice(0, left);
    await printer.print(some);
    left -= some.length;
    if (left === 0) break;
  }
  await printer.end();
  await names.report(output);
}

/** The keys and folders in one sequence. */
function itemsOf(
  { keys, folders, metadata }: ListPage & Partial<MetadataPage>,
  reverse: boolean | undefined,
): readonly Listed[] {
  const items = keys.map((key, at) => ({ key, metadata: metadata?.[at] }));
  if (folders.length === 0) return items;
  const order = orderOf({ reverse });
  return [...items, ...folders.map((key) => ({ key, isFolder: true }))].toSorted((a, b) =>
    order(keyBytes(a.key), keyBytes(b.key)),
  );
}

function optionsOf(flags: LsFlags): ListOptions {
  const { at, keyEncoding, long, r, reverse, timeout } = flags;
  const [delimiter, start, end] = [flags.delimiter, flags.start, flags.end].map((text) =>
    text === undefined ? undefined : keyOf(text, keyEncoding),
  );
  return { at, delimiter, start, end, reverse, r, metadata: long, timeoutMs: timeout };
}

/** A value's size, TTL and type. The widths are fixed, because a listing is printed page by page. */
function metadataColumns(metadata: KeyMetadata | undefined, nowMs: number): string {
  if (metadata === undefined) return columns("-", "-", "folder");
  const { expiresAt, size } = metadata;
  return columns(
    size === undefined ? "?" : sizeText(size),
    expiresAt === undefined ? "-" : ttlText(expiresAt, nowMs),
    typeText(metadata) ?? "-",
  );
}

function columns(size: string, ttl: string, type: string): string {
  return `${size.padStart(10)}  ${ttl.padStart(7)}  ${type.padEnd(24)}`;
}
