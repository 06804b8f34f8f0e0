import { Option, type Command } from "commander";
import { addBucketOptions, addWriteOptions, concurrencyOption } from "../key-options.ts";
import type { KvCommand } from "../kv-command.ts";
import { addReadingOptions } from "../rows/reading/reading-options.ts";
import { runImport } from "../rows/importing/run-import.ts";
import { UNSTORABLE } from "../rows/unstorable.ts";
import type { Shell } from "../shell.ts";

export function addImport(program: KvCommand, shell: Shell): void {
  const command = program
    .command("import")
    .argument("<FILE>", "file of rows, - for stdin, or redis://HOST:PORT[/DB]")
    .summary("store the rows of a file, or the keys of a Redis")
    .description(DESCRIPTION)
    .option("--dry-run", "store nothing; check all rows, and show the first");
  addReadingOptions(command)
    .option(
      "--value-column <NAME>",
      "column, or field of JSON objects, that is the value (default: value; with --key-column, the whole row)",
    )
    .option("--ttl-column <NAME>", "column with the seconds after which each key expires")
    .addOption(
      new Option(
        "--expires-column <NAME>",
        "column with the time at which each key expires",
      ).conflicts("ttlColumn"),
    )
    .option("--drop-far-expiries", "store a row without its expiry if that is over 10 years away")
    .addOption(
      new Option(
        "--missing-ttl <WHAT>",
        "for a row without an expiry field: the bucket's default TTL, or none",
      ).choices(["default", "none"]),
    )
    .option("--keep-last", "if rows of one key differ, store the last instead of failing")
    .addOption(skipOption())
    .option("--redis-cert <FILE>", "client certificate (PEM) for a Redis that requires one")
    .option("--redis-key <FILE>", "its private key (default: in the file of --redis-cert)");
  addWriteOptions(addBucketOptions(command))
    .option("--keep-buckets", "a row's own bucket wins over the selected one")
    .addOption(
      new Option("--existing <WHAT>", "what to do with keys that have another value").choices([
        "replace",
        "keep",
      ]),
    )
    .option("--include-leases", "let --existing replace also overwrite held locks and other leases")
    .addOption(concurrencyOption("rows written"))
    .examples(
      "kv import cities.jsonl",
      "kv import prices.csv --existing replace   # update the keys",
      "kv import orders.jsonl -b orders-copy     # wherever it was exported from",
      "kv import people.csv --key-column id      # each value is a whole row, as a JSON object",
      "kv import people.csv --key-column id --value-column name --dry-run",
      "kv import redis://cache.example:6379/0 -b cache --skip other-types",
    );
  command.run((output, file: string, _flags: unknown, self: Command) =>
    runImport(file, self, { output, shell }),
  );
}

function skipOption(): Option {
  const description = "leave out keys that cannot be stored, instead of failing; may be repeated";
  const option = new Option("--skip <KIND>", description).choices(UNSTORABLE);
  const { parseArg: choose } = option;
  return option.argParser((kind, earlier: readonly unknown[] | undefined) => [
    ...(earlier ?? []),
    choose?.(kind, ""),
  ]);
}

const DESCRIPTION = `Stores every row of a file. A row is one line of JSON:
  {"key": "a", "value": "text"}
  {"key64": "AP8", "value64": "iVBORw0=", "contentType": "image/png"}
  {"bucket": "carts", "key": "c", "siblings": [{"value": "a"}, {"value": null}]}
key64 and value64 are base64, and a null sibling is a delete. A row may also
have contentEncoding, and expiresAt or ttl (seconds). With "ttl": null the value
never expires; with neither field it gets the bucket's default TTL. If such a
row names its bucket, as in exports up to 0.11.0, choose with --missing-ttl.

A row whose key has another value is refused, unless you choose --existing:
  replace  overwrites those keys, even if clients have written them since
  keep     writes only keys that have no value
Every import brings back keys that were deleted.

-b overrides the bucket that a row names, and --keep-buckets keeps it. You must
give one of them if KV_BUCKET or the profile selects another bucket.

It also reads CSV with these names as its header, JSON arrays, and the output
of etcdctl get -w json or consul kv export, also compressed with gzip or zstd.
With --key-column or --value-column, only the columns that you name act. From
a running Redis or Valkey, also a cluster, it copies the strings with their
TTLs. rediss:// uses TLS, and REDISCLI_AUTH may hold the password.

A file or a Redis is checked first: if a row is refused, nothing is stored. From
stdin or a pipe, the other rows are stored. The exit code is 0 only if no row
was refused. You can repeat an import.`;
