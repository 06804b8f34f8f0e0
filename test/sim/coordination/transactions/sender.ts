import type { Step, Transaction } from "../../../../src/test-bench/checker/transaction.ts";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import type { KvError } from "../../../../src/core/errors.ts";
import { parseWriteId } from "../../../../src/core/ids.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import type { Condition } from "../../../../src/core/version/strong/condition.ts";
import type { Version } from "../../../../src/core/version/version.ts";
import type { ReadResult, TransactionWrite } from "../../../../src/ports/operations.ts";
import type { World } from "../../world/world.ts";
import { Requests, targetOf, type Attempt, type Caller } from "../requests.ts";

/** What a client has read. An absent key has no version, or a tombstone. */
export type Snapshot = ReadonlyMap<string, Version | undefined>;

export interface PlannedStep extends Pick<Step, "key" | "write"> {
  /** The step checks that the key is as in this snapshot. */
  readonly checks?: Snapshot | undefined;
  readonly ttlMs?: number | undefined;
}

export interface TransactionAttempt extends Attempt, Pick<Transaction, "failedIndex" | "steps"> {
  readonly kind: "transaction" | "write" | "read" | "list";
  /** The keys that get a TTL. */
  readonly expiring?: readonly string[];
  /** The tombstones that a read found. */
  readonly tombstones?: readonly { key: string; timestamp: number; writeId: string }[];
  /** The rejection was recorded by an earlier attempt, or the result is that of one. */
  readonly isRepeated?: boolean;
}

/** Sends transactions, atomic reads and single-key operations, and records them as steps for the checker. */
export class Sender {
  readonly requests: Requests<TransactionAttempt>;

  constructor(world: World) {
    this.requests = new Requests(world);
  }

  /** One key is read by an ordinary get. @returns undefined if the read fails */
  async read(caller: Caller, keys: readonly string[]): Promise<Snapshot | undefined> {
    const fields = { kind: "read", key: keys.join(), steps: [] } as const;
    const targets = keys.map((key) => targetOf({ key }));
    let snapshot: Snapshot = new Map();
    const { outcome } = await this.requests.read(caller, fields, async (operations, timeoutMs) => {
      const results: readonly ReadResult[] =
        targets.length === 1 && targets[0] !== undefined
          ? [await operations.read({ ...targets[0], timeoutMs, r: undefined })]
          : await operations.readAtomically({ keys: targets, timeoutMs });
      snapshot = new Map(keys.map((key, at) => [key, results[at]?.version]));
      return observed(snapshot);
    });
    return outcome === "ok" ? snapshot : undefined;
  }

  transact(caller: Caller, planned: readonly PlannedStep[]): Promise<TransactionAttempt> {
    const fields = this.#fieldsOf("transaction", planned);
    const operations = planned.map((step) => ({
      ...targetOf(step),
      condition: conditionOf(step),
      write: writeOf(step),
    }));
    const writeId = parseWriteId(fields.writeId);
    return this.requests.write(caller, {
      fields,
      perform: async (node, attempt) => {
        const { version, isRepeated } = await node.transact({ ...attempt, operations, writeId });
        return { token: version?.timestamp, isRepeated };
      },
      failed: ({ data }) => ({
        failedIndex: data.index,
        isRepeated: data.isReplay === true,
      }),
    });
  }

  /** A put, delete or increment outside any transaction. */
  write(caller: Caller, step: PlannedStep): Promise<TransactionAttempt> {
    const write = writeOf(step);
    const fields = { ...this.#fieldsOf("write", [step]), ttlMs: step.ttlMs };
    return this.requests.write(caller, {
      fields,
      request: (attempt) =>
        write?.kind === "increment"
          ? { update: { ...write, attempt: attempt === 1 ? "first" : "retry" } }
          : {
              content: write?.kind === "put" ? write.content : undefined,
              condition: conditionOf(step),
            },
      succeeded: ({ counter: result }) =>
        step.write?.kind === "increment"
          ? { steps: [{ key: step.key, write: { ...step.write, result } }] }
          : {},
      failed: (error) => ({ failedIndex: isRejection(error) ? 0 : undefined }),
    });
  }

  #fieldsOf(kind: "transaction" | "write", planned: readonly PlannedStep[]) {
    const steps = planned.map(({ key, write, checks }): Step => {
      const check = checks && (presentIn(checks, key)?.timestamp ?? "absent");
      return { key, check, write };
    });
    const timed = planned.filter(({ ttlMs }) => ttlMs !== undefined);
    const key = planned.map((it) => it.key).join();
    const writeId = this.requests.nextWriteId();
    return { kind, key, writeId, steps, expiring: timed.map((it) => it.key) };
  }
}

export function presentIn(snapshot: Snapshot, key: string): Version | undefined {
  const version = snapshot.get(key);
  return version?.content === undefined ? undefined : version;
}

export function textIn(snapshot: Snapshot, key: string): string | undefined {
  const content = snapshot.get(key)?.content;
  return content && utf8Text(content.value);
}

function observed(snapshot: Snapshot): Pick<TransactionAttempt, "steps" | "tombstones"> {
  const found = [...snapshot].map(([key, version]) => {
    const { timestamp = 0, writeId = "" } = version ?? {};
    return { key, timestamp, writeId, value: textIn(snapshot, key) };
  });
  return {
    steps: found.map(({ key, value, ...version }) => ({
      key,
      read: value === undefined ? "absent" : { ...version, value },
    })),
    tombstones: found.filter(({ value, timestamp }) => value === undefined && timestamp > 0),
  };
}

function conditionOf({ key, checks }: PlannedStep): Condition | undefined {
  if (checks === undefined) return undefined;
  const version = presentIn(checks, key);
  return version === undefined ? { ifNoneMatch: ["*"] } : { ifMatch: [etagOf(version)] };
}

function writeOf({ write, ttlMs }: PlannedStep): TransactionWrite | undefined {
  if (write?.kind !== "put") return write;
  const content = { value: utf8(write.value), contentType: undefined, contentEncoding: undefined };
  return { kind: "put", content, ttlSeconds: ttlMs === undefined ? undefined : ttlMs / 1_000 };
}

function isRejection({ code, data, outcome }: KvError): boolean {
  const isRefusal = code === "condition-unmet" || code === "counter-limit";
  return isRefusal && outcome === "not-applied" && data.reason === undefined;
}
