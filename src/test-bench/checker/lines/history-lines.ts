import type { CollectionOperation } from "../collection-operation.ts";
import {
  isOfCollection,
  isOfTransactions,
  type History,
  type Operation,
  type ReplicaRecord,
  type TransactionOperation,
} from "../history.ts";
import { LineReader } from "./line-reader.ts";
import { operationOf, siblingOf } from "./operation-line.ts";

export interface MalformedLine {
  /** The number of the file, among those that were parsed as one history, from 0. */
  readonly file: number;
  /** From 1. */
  readonly line: number;
  readonly problem: string;
}

export type ParsedHistory =
  | { readonly kind: "history"; readonly history: History }
  | { readonly kind: "malformed"; readonly lines: readonly MalformedLine[] };

/**
 * A history as text: one JSON object a line, so that a harness can append while it runs, and a checker
 * that knows nothing of this project can read it. Operations, and what the replicas held in the end, may
 * share a file or have one each.
 *
 *     {"process":3,"key":"k1","op":"put","value":"3.17","call":1203000,"return":1503000,"type":"ok",
 *      "node":"n2","error":null,"stamp":77,"n":3,"r":2,"w":2,"durability":"sync"}
 *     {"type":"replica","node":"n1"}
 *     {"type":"record","node":"n1","key":"k1","version":"3.17","stamp":77,"tombstone":false,"digest":"9f3c"}
 *
 * The first nine fields are on every line of an operation (which stands on one line):
 *
 * - `process` runs one operation at a time; after an `info` its client continues under another number;
 * - `op` is put, delete or get of a register. `value` is then the identity of the version: that of the delete if a get
 *   found a deleted key, null if it found nothing or got no response. For a set or counter `op` is add or read, and
 *   `value` is the element, the amount, the list of elements, or the sum. An atomic increment also has its `result`.
 *   For a lock `op` is acquire or release, `value` is the owner, and `token` and `ttl` (nanoseconds) follow;
 * - `call` and `return` are integer nanoseconds of one monotonic clock; `return` is null if there was no response;
 * - `type` is ok, fail (proven to have had no effect) or info (unknown);
 * - `node` received the request, null if unknown; `error` is an error code, or null.
 *
 * Optional fields follow, omitted if undefined or empty (`expired` if false). `mode` is the bucket's, lww or strong.
 * Without it, only conditional writes show that a bucket is strong. In a `siblings` bucket a line ends with
 * `causality`, which holds the siblings that a get returned. A replica's siblings are in its records:
 *
 *     {…,"op":"put",…,"causality":{"blindWrites":"overwrite","siblingsMax":32,"sent":"AQ4f","context":"AQ5c"}}
 *     {…,"op":"get","value":null,…,"causality":{…,"siblings":[{"version":"a7","dot":"9e-2k","stamp":77}]}}
 *     {"type":"record",…,"siblings":[{"version":"a7","dot":"9e-2k","stamp":77}]}
 *
 * A conditional write, to a key of a strong bucket, has in `condition` the version that it required and, if
 * something else was there, that version in `found`. An empty object stands for no version: the key had never been
 * written or was deleted, or its version had expired:
 *
 *     {…,"op":"put",…,"condition":{"version":"3.17","stamp":77}}
 *     {…,"op":"put",…,"type":"fail",…,"error":"condition-unmet",…,"condition":{},"found":{"version":"3.17"}}
 *
 * docs/reference/histories.md describes the lines of transactions.
 *
 * A field that this format does not know is an error, not a comment: a misspelt `stamp` would otherwise
 * leave guarantees unchecked. Blank lines are allowed.
 *
 * @returns either the whole history or all malformed lines, because half a history proves nothing
 */
export function parseHistory(...files: readonly Iterable<string>[]): ParsedHistory {
  const parser = new Parser();
  for (const lines of files) parser.takeFile(lines);
  return parser.result();
}

class Parser {
  readonly #operations: Operation[] = [];
  readonly #collections: CollectionOperation[] = [];
  readonly #transactions: TransactionOperation[] = [];
  readonly #replicas = new Map<string, Map<string, ReplicaRecord>>();
  readonly #malformed: MalformedLine[] = [];
  #file = -1;
  #line = 0;

  takeFile(lines: Iterable<string>): void {
    this.#file += 1;
    this.#line = 0;
    let isEmpty = true;
    for (const line of lines) {
      this.#line += 1;
      // This also removes the byte order mark with which some editors begin a file.
      const text = line.trim();
      if (text === "") continue;
      isEmpty = false;
      this.#take(text);
    }
    if (isEmpty) this.#refuse("the file is empty");
  }

  result(): ParsedHistory {
    if (this.#malformed.length > 0) return { kind: "malformed", lines: this.#malformed };
    const operations = this.#operations;
    const replicas = Array.from(this.#replicas, ([node, records]) => ({ node, records }));
    const collections = this.#collections.length > 0 ? this.#collections : undefined;
    const transactions = this.#transactions.length > 0 ? this.#transactions : undefined;
    return { kind: "history", history: { operations, replicas, collections, transactions } };
  }

  #take(text: string): void {
    const reader = LineReader.of(text);
    if (reader === undefined) return this.#refuse("no JSON object");
    if (reader.has("process")) return this.#operation(reader);
    const type = reader.textOrNone("type");
    if (type === "replica") return this.#replica(reader);
    if (type === "record") return this.#record(reader);
    // An operation of another tool may name its process differently.
    if (["op", "key", "value"].some((name) => reader.has(name))) return this.#operation(reader);
    this.#refuse("a line must have a process (an operation), or be of type replica or record");
  }

  #operation(reader: LineReader): void {
    const operation = operationOf(reader);
    if ("problem" in operation) this.#refuse(operation.problem);
    else if (isOfCollection(operation)) this.#collections.push(operation);
    else if (isOfTransactions(operation)) this.#transactions.push(operation);
    else this.#operations.push(operation);
  }

  #replica(reader: LineReader): void {
    const node = reader.text("node");
    const problem =
      reader.problem() ??
      (this.#replicas.has(node) ? `replica ${JSON.stringify(node)} is listed twice` : undefined);
    if (problem === undefined) this.#replicas.set(node, new Map());
    else this.#refuse(problem);
  }

  #record(reader: LineReader): void {
    const node = reader.text("node");
    const key = reader.text("key");
    const record: ReplicaRecord = {
      version: reader.text("version"),
      timestamp: reader.number("stamp"),
      tombstone: reader.boolean("tombstone"),
      digest: reader.text("digest"),
      siblings: reader.objectsOrNone("siblings", siblingOf),
    };
    const records = this.#replicas.get(node);
    const problem = reader.problem();
    if (problem !== undefined) this.#refuse(problem);
    else if (records === undefined)
      this.#refuse(`no earlier line lists replica ${JSON.stringify(node)}`);
    else if (records.has(key))
      this.#refuse(`${node} has more than one record of key ${JSON.stringify(key)}`);
    else records.set(key, record);
  }

  #refuse(problem: string): void {
    this.#malformed.push({ file: this.#file, line: this.#line, problem });
  }
}
