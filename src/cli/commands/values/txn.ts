import { Argument, type Command } from "commander";
import type { KvClient } from "../../../client/client.ts";
import { utf8Text } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import type { KeyAddress, TransactionOperation } from "../../../ports/operations.ts";
import { countAfterDashes } from "../../after-dashes.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { addBucketOptions, type WriteFlags } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { ListPrinter } from "../../listing/list-printer.ts";
import { PlainNames } from "../../listing/plain-names.ts";
import { PlainValues } from "../../listing/plain-values.ts";
import { openClient } from "../../open-client.ts";
import { keyFields, keyName } from "../../output/json-bytes.ts";
import type { Output } from "../../output/output.ts";
import { readingJson } from "../../output/reading-json.ts";
import { withWriteId } from "../../output/written.ts";
import type { Shell } from "../../shell.ts";
import { requestOf, WORDS } from "./txn-input.ts";
import { withoutUndefined } from "../../../client/arguments.ts";

interface Context {
  readonly client: KvClient;
  readonly output: Output;
  readonly limits: { readonly timeoutMs: number | undefined; readonly signal: AbortSignal };
}

export function addTxn(program: KvCommand, shell: Shell): void {
  const words = new Argument("[OPERATION...]", "the operations, @FILE, or - for stdin");
  // For completion only: `choices()` would reject the keys and values.
  words.argChoices = [...WORDS.keys()];
  const command = program
    .command("txn")
    .summary("change or read several keys atomically")
    .description(
      "Runs a transaction on strong buckets: all of its writes take effect, or none. Exit code 4: rejected. " +
        "After 6 or 130 it may have committed: repeat it with --write-id.\n\n" +
        "The operations are 'check KEY ETAG', 'absent KEY', 'put KEY VALUE', 'put-file KEY FILE', 'del KEY' and 'incr KEY N'; a VALUE " +
        "that begins with - or @ needs -- before it. 'ttl SECONDS' (for a put also 'ttl none'), 'min N' and 'max N' apply to the operation before them, and 'bucket NAME' to " +
        "all after it. With only 'get KEY', it reads the keys atomically.\n\n" +
        "@FILE or stdin takes the JSON body of the HTTP request instead.",
    );
  addBucketOptions(command.addArgument(words))
    .option(
      "--write-id <ID>",
      "idempotency key: retry this earlier transaction; remembered for up to 10 minutes",
    )
    .examples(
      "kv txn -b shop absent order/7 put order/7 '2 apples' incr stock/apples -2 min 0",
      "kv txn -b shop del cart/ada bucket audit put last-erased ada ttl 3600",
      "kv txn -b shop get order/7 get stock/apples -o json",
      "kv txn @checkout.json",
    );
  command.run(async (output, args: string[], _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<WriteFlags>();
    const request = await requestOf(
      { args, literals: countAfterDashes(self) },
      flags.bucket,
      shell,
    );
    if ("keys" in request && flags.writeId !== undefined)
      throw new CliError(EXIT.usage, "--write-id does not apply to a read");
    await using client = await openClient(flags);
    const context = { client, output, limits: { timeoutMs: flags.timeout, signal: shell.signal } };
    return await ("keys" in request
      ? read(request.keys, context)
      : commit(request.operations, flags, context));
  });
}

async function commit(
  operations: readonly TransactionOperation[],
  flags: WriteFlags,
  { client, output, limits }: Context,
): Promise<number> {
  const builder = client.transaction();
  // For each call of the builder, the position of its operation.
  const positions: number[] = [];
  for (const [at, operation] of operations.entries()) {
    try {
      for (let calls = addTo(builder, operation); calls > 0; calls--) positions.push(at);
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
      throw new CliError(EXIT.usage, `operation ${at}: ${error.message}`);
    }
  }
  const committed = await withWriteId(flags, (identity) =>
    builder.commit({ ...limits, ...identity }),
  ).catch((error: unknown) => {
    if (!(error instanceof KvError)) throw error;
    const message = error.message.replace(/\boperation (\d+)/, (text, call: string) => {
      const at = positions[Number(call)] ?? -1;
      const failed = operations[at];
      return failed === undefined ? text : `operation ${at} (${keyName(failed.key)})`;
    });
    throw new KvError(error.code, message, error.data, { cause: error.cause });
  });
  const { writeId, etag = null, fencingToken = null, attempts } = committed;
  if (output.forPrograms) await output.json({ writeId, etag, fencingToken, attempts });
  else await output.note(etag === null ? "all checks hold" : `committed with ETag ${etag}`);
  return EXIT.ok;
}

/** @returns how many calls of the builder it took @throws TypeError */
function addTo(
  builder: ReturnType<KvClient["transaction"]>,
  { bucket, key, condition, write }: TransactionOperation,
): number {
  const { ifMatch, ifNoneMatch } = condition ?? {};
  if (ifNoneMatch?.some((etag) => etag !== "*"))
    throw new TypeError('kv txn supports only "*" in ifNoneMatch');
  if (ifMatch !== undefined) builder.check(key, ifMatch.join(", "), { bucket });
  if (ifNoneMatch !== undefined) builder.check(key, null, { bucket });
  if (write?.kind === "delete") builder.delete(key, { bucket });
  else if (write?.kind === "put") {
    const { value, ...headers } = write.content;
    builder.put(key, value, {
      bucket,
      ...headers,
      ttlSeconds: write.isPermanent === true ? null : write.ttlSeconds,
      keepTtl: write.keepTtl,
    });
  } else if (write !== undefined) {
    const { delta: by, min, max, ttlSeconds } = write;
    builder.increment(key, withoutUndefined({ bucket, by, min, max, ttlSeconds }));
  }
  return [ifMatch, ifNoneMatch, write].filter((part) => part !== undefined).length;
}

async function read(
  keys: readonly KeyAddress[],
  { client, output, limits }: Context,
): Promise<number> {
  const readings = await client.getAtomically(keys, limits);
  const entries = keys.flatMap((address, at) =>
    readings.slice(at, at + 1).map((reading) => ({ ...address, reading })),
  );
  const [names, values] = [new PlainNames(), new PlainValues()];
  const printer = new ListPrinter<(typeof entries)[number]>(output, {
    line: ({ key, reading }) => {
      const name = names.of(utf8Text(key) ?? key);
      return reading.kind === "absent" ? name : `${name}\t${values.of(reading)}`;
    },
    json: ({ bucket, key, reading }) => ({ bucket, ...keyFields(key), ...readingJson(reading) }),
  });
  await printer.print(entries);
  await printer.end();
  await names.report(output);
  await values.report(output);
  return readings.some(({ kind }) => kind === "absent") ? EXIT.notFound : EXIT.ok;
}
