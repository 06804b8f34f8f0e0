import type { KvClient, KeyValue } from "../../client/client.ts";
import type { QuorumChoice } from "../../client/calls/call-options.ts";
import { utf8 } from "../../core/encoding/bytes.ts";
import { LIST_LIMIT_MAX } from "../../ports/operations.ts";
import { EXIT } from "../exit-code.ts";
import { keyOf, type KeyFlags } from "../key-options.ts";
import { keyFields } from "../output/json-bytes.ts";
import { ListPrinter } from "./list-printer.ts";
import type { Output } from "../output/output.ts";
import { PlainNames } from "./plain-names.ts";
import { PlainValues } from "./plain-values.ts";
import { readingJson } from "../output/reading-json.ts";

export interface GetManyFlags extends KeyFlags {
  readonly prefix: string;
  readonly limit?: number;
  readonly r?: QuorumChoice;
}

/** Prints all keys that begin with a prefix, each with its value. */
export async function getMany(
  { bucket, prefix, keyEncoding, limit = Infinity, r, timeout }: GetManyFlags,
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
  return EXIT.ok;
}
