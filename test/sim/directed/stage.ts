import {
  checkAll,
  LWW_CHECKERS,
  SIBLINGS_CHECKERS,
  STRONG_CHECKERS,
} from "../../../src/test-bench/checker/check-all.ts";
import { Evidence } from "../../../src/test-bench/checker/evidence.ts";
import type {
  Causality,
  Finding,
  Operation,
  Present,
  ReplicaState,
  SeenSibling,
} from "../../../src/test-bench/checker/history.ts";
import { DEFAULT_BUCKET, type BucketProperties } from "../../../src/core/buckets/bucket.ts";
import { hex, utf8Text } from "../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../src/core/errors.ts";
import { REPAIR } from "../../../src/core/version/strong/condition.ts";
import { etagOf } from "../../../src/core/version/etag.ts";
import type { Version } from "../../../src/core/version/version.ts";
import type { ReadRequest, WriteRequest } from "../../../src/ports/operations.ts";
import {
  LATENCY_MS,
  VirtualCluster,
  writeIdOf,
  type VirtualClusterOptions,
} from "../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, type VirtualNode } from "../../support/virtual/virtual-node.ts";
import { seenSibling } from "../clients/attempt.ts";
import { identityOf } from "../../../src/test-bench/workload/identity.ts";
import { Hold, type MessageFilter } from "./hold.ts";
import { fullRecordBytes } from "../../support/virtual/full-bytes.ts";
import { isKnown } from "../../support/checkers/known-write.ts";

/** Longer than any operation may take: what has not happened by then never will. */
const SETTLE_MS = 10_000;
/** Keeps connections open while their messages are held back. */
const NO_PEER_TIMEOUT = { peerSilenceMs: 600_000 } as const;

/** The result of an attempt: the outcome that its client saw, and the version. */
export interface AttemptResult {
  readonly outcome: Operation["outcome"];
  readonly code: KvError["code"] | undefined;
  readonly timestamp: number | undefined;
  /** For gets. */
  readonly version: Version | undefined;
  readonly expired: boolean;
  /** In a bucket that keeps siblings. */
  readonly context?: string | undefined;
  readonly siblings?: readonly SeenSibling[];
}

type ResponseFields = Omit<AttemptResult, "outcome" | "code">;

/**
 * The cluster on which a schedule runs. Any message can be held back, and every operation is
 * recorded in the history, which the same checkers verify as in random runs.
 */
export class Stage {
  readonly cluster: VirtualCluster;
  /** The replicas of `key`, in this order; in a cluster of three all nodes. */
  readonly a: VirtualNode;
  readonly b: VirtualNode;
  readonly c: VirtualNode;
  readonly key: string;
  readonly #operations: Operation[] = [];
  readonly #keys = new Set<string>();
  readonly #holds: Hold[] = [];
  readonly #expectations = new Evidence("directed");

  private constructor(cluster: VirtualCluster) {
    this.cluster = cluster;
    [this.a, this.b, this.c] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    this.key = cluster.keyReplicatedOn(...[this.a, this.b, this.c].slice(0, this.#n));
    cluster.deliveryPolicy = (message) => {
      for (const hold of this.#holds) {
        const arrivals = hold.arrivalsOf(message);
        if (arrivals !== undefined) return arrivals;
      }
      return [LATENCY_MS];
    };
  }

  static async open(opts: VirtualClusterOptions = {}): Promise<Stage> {
    const options = { ...NO_PEER_TIMEOUT, ...opts.options };
    return new Stage(await VirtualCluster.open({ ...opts, options }));
  }

  /** Holds back these messages from now on, overriding any earlier hold. */
  hold(filter: MessageFilter): Hold {
    const hold = new Hold(filter);
    this.#holds.unshift(hold);
    return hold;
  }

  advance(ms: number): Promise<void> {
    return this.cluster.time.advance(ms);
  }

  /** Advances time until the condition holds. If it never does, an expectation fails. */
  async until(condition: () => boolean, expectation: string): Promise<void> {
    for (let passedMs = 0; passedMs < SETTLE_MS && !condition(); passedMs += LATENCY_MS) {
      await this.advance(LATENCY_MS);
    }
    this.expect(condition(), expectation);
  }

  /** Writes the value. The default write id is the value with hyphens for spaces. */
  put(
    node: VirtualNode,
    key: string,
    value: string,
    request: Partial<WriteRequest> = {},
  ): Promise<AttemptResult> {
    const writeId = request.writeId ?? writeIdOf(value.replaceAll(" ", "-"));
    return this.#record({ ...request, kind: "put", key, version: value }, async () => {
      const { version, context } = await node.put(key, value, { ...request, writeId });
      return { timestamp: version.timestamp, version: undefined, expired: false, context };
    });
  }

  /** For strong buckets: puts `by` on condition that the key still holds `value`, put under its own write id. */
  replace(
    node: VirtualNode,
    key: string,
    { value, by, timestamp = 0 }: { value: string; by: string; timestamp: number | undefined },
    request: Partial<WriteRequest> = {},
  ): Promise<AttemptResult> {
    const writeId = writeIdOf(value);
    const condition = { ifMatch: [etagOf({ timestamp, writeId } as Version)] };
    const facts = {
      kind: "put",
      key,
      version: by,
      follows: { version: value, timestamp },
    } as const;
    return this.#record(facts, async () => {
      const conditional = { ...request, condition, writeId: writeIdOf(by) };
      const { version } = await node.put(key, by, conditional);
      return { timestamp: version.timestamp, version: undefined, expired: false };
    });
  }

  delete(
    node: VirtualNode,
    key: string,
    request: Partial<WriteRequest> = {},
  ): Promise<AttemptResult> {
    const writeId = request.writeId ?? writeIdOf(`delete-${this.#operations.length}`);
    const identity = identityOf({ writeId, content: undefined });
    return this.#record({ ...request, kind: "delete", key, version: identity }, async () => {
      const { version, context } = await node.delete(key, { ...request, writeId });
      return { timestamp: version.timestamp, version: undefined, expired: false, context };
    });
  }

  get(node: VirtualNode, key: string, request: Partial<ReadRequest> = {}): Promise<AttemptResult> {
    return this.#record({ kind: "get", key, version: undefined, r: request.r }, async () => {
      const read = await node.get(key, request);
      const { context, siblings } = read;
      const { version, expired } = this.cluster.collectedVersions.observedVersion(key, read);
      const seen = siblings.map(seenSibling);
      return { timestamp: version?.timestamp, version, expired, context, siblings: seen };
    });
  }

  expect(condition: boolean, expectation: string): void {
    this.#expectations.examine();
    if (!condition)
      this.#expectations.violation("", [], () => `Expectation failed: ${expectation}`);
  }

  /** Releases everything that is held back, reads every key at R = N through every node, and returns the verdicts. */
  async end(): Promise<readonly Finding[]> {
    for (const hold of this.#holds) hold.release();
    await this.advance(SETTLE_MS);
    // A plan may have changed it.
    const n = this.cluster.node(1).clusterConfig.buckets.get(DEFAULT_BUCKET)?.n ?? this.#n;
    for (const key of this.#keys) {
      for (const node of this.cluster.nodes.filter((it) => it.isUp)) {
        await this.cluster.run(this.get(node, key, this.#isStrong ? {} : { r: n }));
        // In a strong bucket any proposal makes the replicas converge, even one that changes
        // nothing.
        if (this.#isStrong) await this.cluster.errorOf(node.delete(key, { condition: REPAIR }));
      }
    }
    await this.advance(SETTLE_MS);
    const history = { operations: this.#operations, replicas: this.#replicas(), n };
    const registerCheckers = this.#isStrong ? STRONG_CHECKERS : LWW_CHECKERS;
    const checkers = this.#keepsSiblings ? SIBLINGS_CHECKERS : registerCheckers;
    return [...checkAll(history, checkers), this.#expectations.finding()];
  }

  get #n(): number {
    return this.#bucket.n;
  }

  get #keepsSiblings(): boolean {
    return this.#bucket.mode === "siblings";
  }

  get #isStrong(): boolean {
    return this.#bucket.mode === "strong";
  }

  get #bucket(): BucketProperties {
    const bucket = this.cluster.clusterConfig.buckets.get(DEFAULT_BUCKET);
    if (bucket === undefined) throw new Error("the bucket 'default' always exists");
    return bucket;
  }

  async #record(
    facts: Pick<Operation, "kind" | "key" | "version"> & {
      r?: unknown;
      w?: unknown;
      durability?: Operation["durability"] | undefined;
      context?: string | undefined;
      follows?: Present;
    },
    perform: () => Promise<ResponseFields>,
  ): Promise<AttemptResult> {
    const { kind, key, version, durability = "sync", context: sent, follows } = facts;
    this.#keys.add(key);
    const { n, r, w } = this.#bucket;
    const begun: Operation = {
      client: 0,
      key,
      kind,
      call: this.cluster.time.now(),
      // Stays undefined unless the operation ends: a client of a crashed node waits forever.
      end: undefined,
      outcome: "unknown",
      version,
      timestamp: undefined,
      expiresAt: undefined,
      expired: false,
      n,
      r: typeof facts.r === "number" ? facts.r : r,
      w: typeof facts.w === "number" ? facts.w : w,
      durability,
      mode: this.#bucket.mode === "strong" ? "strong" : undefined,
      causality: this.#causality(sent, undefined),
      condition: follows,
    };
    const at = this.#operations.push(begun) - 1;
    const result = await perform().then(
      (found): AttemptResult => ({ outcome: "ok", code: undefined, ...found }),
      (error: unknown): AttemptResult => {
        if (!(error instanceof KvError)) throw error;
        const { outcome, code, data } = error;
        return { outcome, code, timestamp: data.stamp, version: undefined, expired: false };
      },
    );
    this.#operations[at] = {
      ...begun,
      end: result.outcome === "unknown" ? undefined : this.cluster.time.now(),
      outcome: result.outcome,
      ...(kind !== "get" && { version, timestamp: result.timestamp }),
      ...(kind === "get" && !this.#keepsSiblings && registerRead(result)),
      causality: this.#causality(sent, result),
    };
    return result;
  }

  #causality(sent: string | undefined, result: AttemptResult | undefined): Causality | undefined {
    if (!this.#keepsSiblings) return undefined;
    const { blindWrites, siblingsMax } = this.#bucket;
    const { context, siblings = [] } = result ?? {};
    return { blindWrites, siblingsMax, sent, context, siblings };
  }

  #replicas(): readonly ReplicaState[] {
    return this.cluster.nodes.map((node) => {
      const records = new Map<string, RecordState>();
      for (const key of this.#keys) {
        if (!this.cluster.replicaIdsOf(key).includes(node.id)) continue;
        const state =
          this.cluster.collectedVersions.state(
            storageKeyOf(key),
            fullRecordBytes(node.disk, storageKeyOf(key)),
          ) ?? STATES[this.#bucket.mode](node, key);
        if (state !== undefined) records.set(key, state);
      }
      return { node: node.id, records };
    });
  }
}

function registerRead({ version, timestamp, expired }: AttemptResult): Partial<Operation> {
  return { version: identityOf(version), timestamp, expired };
}

function recordState(node: VirtualNode, key: string): RecordState | undefined {
  const record = node.record(key);
  if (record === undefined) return undefined;
  const { version, bytes } = record;
  return {
    version: identityOf(version) ?? "",
    timestamp: version.timestamp,
    tombstone: version.content === undefined,
    digest: hex(bytes),
  };
}

function strongState(node: VirtualNode, key: string): RecordState | undefined {
  const { version, registerValue } = node.register(key) ?? {};
  if (version === undefined || registerValue === undefined) return undefined;
  return {
    version: identityOf(version) ?? "",
    timestamp: version.timestamp,
    tombstone: version.content === undefined,
    digest: hex(registerValue.bytes),
  };
}

function siblingsState(node: VirtualNode, key: string): RecordState | undefined {
  const record = node.siblings(key);
  if (record === undefined) return undefined;
  const siblings = record.versions.filter(isKnown).map(seenSibling);
  const version = siblings.map(({ dot }) => dot).join();
  return {
    version,
    timestamp: record.timestamp,
    tombstone: false,
    digest: hex(record.bytes),
    siblings,
  };
}

/** The sibling values that a get returned, sorted. */
export function valuesIn({ siblings = [] }: AttemptResult): string {
  return siblings
    .map(({ version }) => version)
    .toSorted()
    .join();
}

export function valueIn({ version }: AttemptResult): string | undefined {
  const value = version?.content?.value;
  return value === undefined ? undefined : utf8Text(value);
}

const STATES = { lww: recordState, siblings: siblingsState, strong: strongState } as const;

type RecordState = ReplicaState["records"] extends ReadonlyMap<string, infer R> ? R : never;
