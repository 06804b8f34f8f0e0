import { logsNeeded, writesNeeded } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ReplicaHistory } from "../../core/key-history/slice.ts";
import type { KeyRange } from "../../core/listing/key-range.ts";
import { Tally } from "../../core/quorum/tally.ts";
import { partitionOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import type { OnResponse, ReplicaResponse } from "../../core/response.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import type { Phase, Recipient } from "../engine/phase.ts";
import { Round } from "../engine/round.ts";
import type { QueryModules } from "../listing/query-groups.ts";
import type { Target } from "../target.ts";

type Send<T> = (to: Recipient, onResponse: OnResponse<T>) => void;

interface Query<T> {
  readonly replicas: readonly NodeId[];
  readonly needed: number;
  /** How many replicas are asked at once. */
  readonly first: number;
  /** These must respond too, even if with a failure. */
  readonly awaited?: readonly NodeId[];
  readonly send: Send<T>;
}

export interface ReplicasPlan {
  readonly target: Target;
  readonly opContext: OperationContext;
  readonly readsAllReplicas?: boolean | undefined;
}

/** The requests of a history to the replicas of one key. They are those of reads, listings and repairs. */
export class KeyReplicas {
  readonly target: Target;
  readonly #plan: ReplicasPlan;
  readonly #modules: QueryModules;

  constructor(plan: ReplicasPlan, modules: QueryModules) {
    this.target = plan.target;
    this.#plan = plan;
    this.#modules = modules;
  }

  /**
   * Reads from enough replicas to meet every write quorum. Each is asked for its entries only after it has returned its
   * record. In the other order, a version that becomes an entry between the two reads would be in neither.
   *
   * @param range undefined reads no entries
   * @throws KvError `read-unavailable`, `read-timeout`
   */
  read(range: KeyRange | undefined, entriesMax = 0): Promise<readonly ReplicaHistory[]> {
    const { key, replicas } = this.target;
    const partitions = [partitionOfRecordKey(key)];
    const send: Send<ReplicaHistory> = ({ deadline, node, replica, span }, onResponse) => {
      const listEntries = (record: KvRecord | undefined): void => {
        const onPage: OnResponse<ReplicaHistory["page"]> = (listed) =>
          onResponse(
            listed.kind === "ok"
              ? { kind: "ok", value: { node, record, page: listed.value } }
              : listed,
          );
        if (range === undefined) return onPage({ kind: "ok", value: { entries: [], ended: true } });
        const request = { range, partitions, entriesMax, withRecent: false, withSizes: true };
        replica.list(request, deadline, onPage, span);
      };
      replica.read(
        key,
        deadline,
        (read) => (read.kind === "ok" ? listEntries(read.value.record) : onResponse(read)),
        span,
      );
    };
    const needed = logsNeeded(replicas);
    const { list } = replicas;
    if (this.#plan.readsAllReplicas !== true)
      return this.#ask({ replicas: list, needed, first: needed, send });
    const awaited = list.filter((node) => this.#modules.replicas.isPrompt(node));
    return this.#ask({ replicas: list, needed, first: list.length, awaited, send });
  }

  /** The record at this address on any of the holders. @throws KvError `read-unavailable`, `read-timeout` */
  async readEntry(address: RecordKey, holders: readonly NodeId[]): Promise<KvRecord | undefined> {
    const [response] = await this.#ask<{ readonly record: KvRecord | undefined }>({
      replicas: holders,
      needed: 1,
      first: 1,
      send: ({ deadline, replica, span }, onResponse) =>
        replica.read(address, deadline, onResponse, span),
    });
    return response?.record;
  }

  /**
   * Stores tombstones on W replicas. They are sent as repairs, which a read-only mirror accepts too.
   *
   * @throws KvError `write-unknown`
   */
  async erase(writes: readonly { key: RecordKey; record: KvRecord }[]): Promise<void> {
    const { replicas } = this.target;
    const send: Send<"applied"> = ({ deadline, replica, span }, onResponse) => {
      let left = writes.length;
      let result: ReplicaResponse<"applied"> | undefined;
      const onEach: OnResponse<"applied"> = (response) => {
        if (result === undefined || response.kind !== "ok") result = response;
        if (--left === 0) onResponse(result);
      };
      for (const write of writes)
        replica.write({ ...write, durability: "sync", purpose: "repair" }, deadline, onEach, span);
    };
    const { list } = replicas;
    const query = { replicas: list, needed: writesNeeded(replicas), first: list.length, send };
    await this.#ask(query).catch((cause: unknown) => {
      if (!(cause instanceof KvError)) throw cause;
      const detail = `the purge is incomplete, and must be repeated: ${cause.message}`;
      throw new KvError("write-unknown", detail, cause.data, { cause });
    });
  }

  async #ask<T>({ awaited, first, needed, replicas, send }: Query<T>): Promise<readonly T[]> {
    const { engine, hedging } = this.#modules;
    const tally = new Tally({ replicas, needed });
    const values: T[] = [];
    const outstanding = new Set(awaited);
    const phase: Phase<undefined, T> = {
      name: "list",
      send: (to, _, onResponse) => send(to, onResponse),
    };
    const quorum = {
      add: (node: NodeId, response: ReplicaResponse<T>): void => {
        tally.add(node, response.kind);
        outstanding.delete(node);
        if (response.kind === "ok") values.push(response.value);
      },
      verdict: () => (outstanding.size > 0 ? "pending" : tally.verdict()),
    };
    const shared = {
      item: undefined,
      sharedKey: undefined,
      opContext: this.#plan.opContext,
      hedging,
    };
    const round = new Round({ ...shared, phase, replicas, first, quorum });
    const end = await engine.run(round);
    // A copy, because a slow replica may still respond.
    if (end === "met") return [...values];
    const acked = tally.succeeded;
    throw new KvError(
      end === "deadline" ? "read-timeout" : "read-unavailable",
      `${acked} of ${needed} required replicas responded${round.failures}`,
      { needed, acked },
    );
  }
}
