import { fileText } from "../../../node/io/files/file-text.ts";
import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { excerpt, KvError, messageOf } from "../../../core/errors.ts";
import { alternatives } from "../../../core/key-operations.ts";
import { BATCH_BYTES_MAX } from "../../../core/limits/batch-limits.ts";
import { parseKeys, parseOperations } from "../../../node/http/request/transaction-items.ts";
import type { KeyAddress, TransactionOperation } from "../../../ports/operations.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { etagText, wordBytes } from "../../key-options.ts";
import type { Shell } from "../../shell.ts";
import { checkNotFileName, readInput } from "./input.ts";
import { base64 } from "../../../core/encoding/bytes.ts";
import { TRANSACTION_BYTES_MAX } from "../../../core/version/strong/intent.ts";

/** The words of the short form, each with its arguments. */
export const WORDS: ReadonlyMap<string, readonly string[]> = new Map(
  ["check KEY ETAG", "absent KEY", "put KEY VALUE", "put-file KEY FILE", "del KEY"]
    .concat("incr KEY N", "get KEY", "ttl SECONDS", "min N", "max N", "bucket NAME")
    .map((form) => form.split(" "))
    .map(([word = "", ...names]) => [word, names]),
);
const HELP = "See kv txn --help.";

type Request =
  | { readonly operations: readonly TransactionOperation[] }
  | { readonly keys: readonly KeyAddress[] };

interface Words {
  readonly args: readonly string[];
  /** How many of the last ones follow `--`, and so may be a value that begins with `@`. */
  readonly literals: number;
}

/** Both forms become the body of the HTTP request, so that they are validated as a node would. @throws CliError */
export async function requestOf(words: Words, bucket: string, shell: Shell): Promise<Request> {
  const { args } = words;
  const [first = "-"] = args;
  if (args.length === 0 && shell.stdin.isTTY === true)
    throw new CliError(EXIT.usage, "no operations are given", HELP);
  const isJson = args.length <= 1 && (first === "-" || first.startsWith("@"));
  const body = fieldsOf(isJson ? await jsonIn(first, shell) : await bodyOf(words, bucket, shell));
  const [[field, items] = []] = body ?? [];
  const isValid = body?.size === 1 && (field === "operations" || field === "keys");
  if (!isValid || !Array.isArray(items) || items.length === 0) {
    const forms = '{"operations": [...]} or {"keys": [...]}';
    throw new CliError(EXIT.usage, `the input must have the form ${forms}, with at least one item`);
  }
  const placed = items.map((item: unknown) =>
    fieldsOf(item) ? { bucket, ...Object(item) } : item,
  );
  try {
    return field === "keys" ? { keys: parseKeys(placed) } : { operations: parseOperations(placed) };
  } catch (error) {
    throw error instanceof KvError ? new CliError(EXIT.usage, error.message) : error;
  }
}

async function jsonIn(source: string, shell: Shell): Promise<unknown> {
  const tooLarge = new KvError("batch-too-large", `the input has over ${BATCH_BYTES_MAX} bytes`);
  const file = source === "-" ? undefined : source.slice(1);
  const bytes = await readInput(file, { bytesMax: BATCH_BYTES_MAX, tooLarge }, shell);
  try {
    return JSON.parse(fileText(bytes));
  } catch (error) {
    throw new CliError(EXIT.usage, `the input is not JSON: ${messageOf(error)}`);
  }
}

async function bodyOf(
  { args, literals }: Words,
  firstBucket: string,
  shell: Shell,
): Promise<object> {
  for (const arg of args) wordBytes(arg, "Use JSON with key64 and value64.");
  const operations: Record<string, string>[] = [];
  const keys: object[] = [];
  let bucket = firstBucket;
  for (const left = [...args]; left.length > 0;) {
    const word = left.shift() ?? "";
    const [first = "", second = ""] = argumentsOf(word, left);
    const address = { bucket, key: first };
    if (word === "bucket") bucket = first;
    else if (word === "get") keys.push(address);
    else if (word === "check") operations.push({ op: word, ...address, ifMatch: etagText(second) });
    else if (word === "absent") operations.push({ op: "check", ...address, ifNoneMatch: "*" });
    else if (word === "put") {
      if (left.length >= literals) checkNotFileName(second, "kv txn put-file KEY FILE");
      operations.push({ op: word, ...address, value: second });
    } else if (word === "put-file")
      operations.push({ op: "put", ...address, value64: base64(await bytesIn(second, shell)) });
    else if (word === "del") operations.push({ op: "delete", ...address });
    else if (word === "incr") operations.push({ op: "increment", ...address, by: second });
    else {
      const last = operations.at(-1);
      if (last === undefined || word in last)
        throw new CliError(EXIT.usage, `'${word}' must follow its put or incr, once`, HELP);
      last[word] = first;
    }
  }
  if (keys.length === 0 && operations.length === 0)
    throw new CliError(EXIT.usage, "no operations are given", HELP);
  if (keys.length === 0 || operations.length === 0)
    return keys.length > 0 ? { keys } : { operations };
  throw new CliError(
    EXIT.usage,
    "'get' cannot be combined with checks or writes",
    "Read the keys first with -o json, and then check their ETags.",
  );
}

function bytesIn(file: string, shell: Shell): Promise<Uint8Array> {
  const bytesMax = TRANSACTION_BYTES_MAX;
  const tooLarge = new KvError("batch-too-large", `${excerpt(file)} has over ${bytesMax} bytes`);
  return readInput(file, { bytesMax, tooLarge }, shell);
}

/** Removes the word's arguments from `left`. */
function argumentsOf(word: string, left: string[]): readonly string[] {
  const names = WORDS.get(word);
  if (names === undefined) {
    const known = alternatives([...WORDS.keys()]);
    throw new CliError(EXIT.usage, `expected ${known}, or only @FILE, not ${excerpt(word)}`, HELP);
  }
  if (left.length >= names.length) return left.splice(0, names.length);
  throw new CliError(EXIT.usage, `'${word}' takes ${names.join(" and ")}`, HELP);
}
