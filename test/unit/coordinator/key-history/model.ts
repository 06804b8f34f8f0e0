// One seeded run of a bucket with a history: clients write, read and retry while nodes crash, lose their disks, join and
// leave. After each round, the history is compared with what the clients have seen.
import assert from "node:assert/strict";
import { MODES, type Mode } from "../../../../src/core/buckets/bucket.ts";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { timestampOfMs, type HlcTimestamp } from "../../../../src/core/hlc.ts";
import { parseWriteId, type WriteId } from "../../../../src/core/ids.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import type { VersionIdentity } from "../../../../src/core/version/version.ts";
import type { KeyVersion } from "../../../../src/ports/history.ts";
import type { ReadResult, WriteRequest } from "../../../../src/ports/operations.ts";
import { SimulatedDisk } from "../../../../src/simulation/adapters/simulated-disk.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { add, put, remove, transact } from "../transactions/support.ts";
import { moment, setHistory, snapshotOf, stateOf, textOf, versionsOf } from "./support.ts";
import { additionOf } from "../../../../src/simulation/founders.ts";

const KEYS = ["a", "b", "c/1", "c/2"];
/** Only transactions write these, and give all of them one value. */
const GROUP = ["t/1", "t/2", "t/3"];
const COUNTER = "n";
const ROUNDS = 7;
const CLIENTS = 3;
const TIMEOUT_MS = 400;
/** Large enough to be stored apart from its record. */
const PADDING = " ".repeat(17_000);
const FAULTS = ["crash", "crash", "lossy", "lossy", "relay", "relay", "wipe", "rebalance"] as const;

type Attempt = Pick<WriteRequest, "attempt" | "user" | "writeId">;

/** What a run has exercised. */
export interface RunCounts {
  seen: number;
  notApplied: number;
  unknown: number;
  settled: number;
}

export async function runSeed(seed: number): Promise<RunCounts> {
  const mode = MODES[seed % MODES.length] ?? "lww";
  // Without anti-entropy, replicas stay apart for longest. With it, tombstones are collected during the run.
  const background = seed % 4 === 0 && {
    antiEntropyKeysPerSecond: 100_000,
    antiEntropyEveryMs: 2_000,
    forgetAfterMs: 3_000,
  };
  const options = { requestTimeoutMs: TIMEOUT_MS, requestTimeoutMaxMs: TIMEOUT_MS, ...background };
  const run = new Run(await VirtualCluster.open({ seed, options, bucket: { mode } }), mode);
  await run.start();
  for (let round = 0; round < ROUNDS; round++) await run.round();
  return run.counts;
}

class Run {
  readonly counts: RunCounts = { seen: 0, notApplied: 0, unknown: 0, settled: 0 };
  readonly #cluster: VirtualCluster;
  readonly #mode: Mode;
  readonly #keys: readonly string[];
  #members: VirtualNode[];
  /** The text of each version that a read has returned, by {@link idOf}. */
  readonly #seen = new Map<string, string>();
  readonly #users = new Map<WriteId, string>();
  /** The key and the ETag that a write has required. */
  readonly #conditions = new Map<WriteId, string>();
  readonly #notApplied = new Set<WriteId>();
  /** Keys for which a write with an unknown outcome may yet change what was there, with the time of its end. */
  readonly #uncertain = new Map<string, number>();
  /** The model: the state of the other keys at moments without a request in flight. */
  readonly #settled: { readonly at: HlcTimestamp; readonly states: Map<string, string> }[] = [];

  constructor(cluster: VirtualCluster, mode: Mode) {
    this.#cluster = cluster;
    this.#mode = mode;
    this.#members = [...cluster.nodes];
    this.#keys = mode === "strong" ? [...KEYS, COUNTER, ...GROUP] : KEYS;
  }

  async start(): Promise<void> {
    const cluster = this.#cluster;
    await cluster.run(cluster.node(1).put("a", "before the history"));
    await cluster.run(setHistory(cluster.node(1), 3_600));
    await this.#settle();
  }

  /** A node that was down has had no time to catch up when the next one fails. */
  async round(): Promise<void> {
    const cluster = this.#cluster;
    const fault = this.#pick(FAULTS);
    const victim = this.#pick(this.#members);
    if (fault === "crash") cluster.time.after(this.#below(20), () => victim.losePower());
    if (fault === "lossy")
      cluster.deliveryPolicy = () => (this.#below(8) === 0 ? [] : [1 + this.#below(30)]);
    if (fault === "relay") await this.#relay();
    if (fault === "wipe") await this.#wipe(victim);
    if (fault === "rebalance") await this.#rebalance(victim);
    const operations = this.#pick([2, 5, 16]);
    const clients = Array.from({ length: CLIENTS }, () => this.#client(operations));
    await cluster.run(Promise.all([...clients, this.#observer(operations)]));
    cluster.deliveryPolicy = () => [1];
    await cluster.time.advance(40);
    if (fault === "rebalance") await cluster.untilRebalanced();
    await cluster.untilInSync();
    await this.#settle();
    await this.#check();
    if (fault === "crash") await this.#restart(victim);
  }

  /**
   * Two members miss writes in turn, so that only the third has both a version and its successor. That one is then
   * unreachable, or loses its disk.
   */
  async #relay(): Promise<void> {
    const cluster = this.#cluster;
    const first = this.#below(this.#members.length);
    const [a, b, witness] = [0, 1, 2].map(
      (i) => this.#members[(first + i) % this.#members.length],
    ) as [VirtualNode, VirtualNode, VirtualNode];
    const without = async (node: VirtualNode, work: () => Promise<unknown>): Promise<void> => {
      cluster.silence([node]);
      await work();
      cluster.unsilence([node]);
      await cluster.time.advance(TIMEOUT_MS);
    };
    const onEachKey = (work: (key: string) => Promise<unknown>) => () =>
      cluster.run(Promise.all(KEYS.map(work)));
    await without(
      a,
      onEachKey(async (key) => {
        await this.#update(key, await this.#read(key));
        await this.#update(key, await this.#read(key));
        await this.#read(key);
      }),
    );
    await without(
      b,
      onEachKey((key) => this.#update(key, undefined)),
    );
    if (this.#below(2) === 0) {
      await this.#wipe(witness);
      await cluster.untilInSync();
    }
    await without(this.#pick([b, witness]), async () => {
      this.#checkVersions(await this.#persistently(() => versionsOf(this.#node(), "*")));
    });
  }

  async #wipe(node: VirtualNode): Promise<void> {
    // A second lost disk needs an operator unless the first has its vote back.
    await this.#cluster.time.runUntil(() =>
      this.#members.every(({ resync }) => resync === undefined),
    );
    node.kill();
    node.disk = new SimulatedDisk();
    await this.#restart(node);
  }

  async #restart(node: VirtualNode): Promise<void> {
    await this.#cluster.run(node.start());
    await this.#cluster.time.runUntil(() =>
      this.#members.every(
        (peer) => peer === node || (peer.isConnectedTo(node) && node.isConnectedTo(peer)),
      ),
    );
  }

  /** Adds a fourth member, or removes one of four. */
  async #rebalance(leaving: VirtualNode): Promise<void> {
    const cluster = this.#cluster;
    if (cluster.nodes.length === 3) {
      const node = cluster.machine();
      await cluster.run(node.start());
      await this.#persistently(() => this.#node().change(additionOf(node)));
      this.#members.push(node);
    } else if (this.#members.length === 4) {
      await this.#persistently(() =>
        this.#node().change({ kind: "remove-member", id: leaving.id }),
      );
      this.#members = this.#members.filter((node) => node !== leaving);
    }
  }

  async #client(operations: number): Promise<void> {
    for (let done = 0; done < operations; done++) {
      // One key is busy, so that a replica can miss more of its writes than a record lists.
      const key = this.#pick(["a", "a", ...this.#keys]);
      if (GROUP.includes(key)) await this.#transaction();
      else if (key === COUNTER) await this.#increment();
      else await this.#update(key, this.#below(3) === 0 ? undefined : await this.#read(key));
    }
  }

  /** Reads the history while the others write, and the fault lasts. */
  async #observer(operations: number): Promise<void> {
    const { time } = this.#cluster;
    for (let done = 0; done < operations / 2; done++) {
      const key = this.#pick(["a", ...this.#keys]);
      const seen = [...this.#seen.keys()].filter((id) => id.startsWith(`${key} `));
      const at = timestampOfMs(time.wallMs() - 1);
      const versions = await this.#try((node) => versionsOf(node, key, { withValues: false }));
      const ids = versions instanceof KvError ? seen : versions.map(idOfListed);
      for (const id of seen)
        assert.ok(ids.includes(id), `${id} was read, so it is in the history meanwhile`);
      if (this.#mode !== "strong") continue;
      // A page for each key, so that a transaction can commit between them.
      const group = await this.#try((node) => snapshotOf(node, "t/*", at, 1));
      if (!(group instanceof KvError)) checkWhole(group, at);
    }
  }

  #update(key: string, read: ReadResult | undefined): Promise<void> {
    const version = read?.version?.content && read.version;
    const basis: Partial<WriteRequest> = {
      ...(this.#mode === "siblings" && { context: read?.context }),
      ...(this.#mode === "strong" && version && { condition: { ifMatch: [etagOf(version)] } }),
    };
    const kind = this.#pick(["put", "put", "put", "put", "large", "ttl", "delete", "delete"]);
    const ifMatch = basis.condition && `${key} ${basis.condition.ifMatch?.join()}`;
    const ttlSeconds = kind === "ttl" ? this.#pick([0.05, 1]) : undefined;
    return this.#write([key], (node, attempt) => {
      if (ifMatch !== undefined && attempt.writeId) this.#conditions.set(attempt.writeId, ifMatch);
      return kind === "delete"
        ? node.delete(key, { ...basis, ...attempt })
        : node.put(key, `${attempt.writeId}${kind === "large" ? PADDING : ""}`, {
            ...basis,
            ...attempt,
            ttlSeconds,
          });
    });
  }

  #increment(): Promise<void> {
    return this.#write([COUNTER], (node, attempt) =>
      node.increment(COUNTER, { attempt: attempt.attempt > 1 ? "retry" : "first" }, attempt),
    );
  }

  async #transaction(): Promise<void> {
    const kind = this.#pick(["put", "put", "counted", "checked", "delete"]);
    const condition = kind === "checked" ? { ifNoneMatch: ["*"] } : undefined;
    const extra = kind === "counted" ? [add(COUNTER, 1)] : [];
    await this.#write(kind === "counted" ? [...GROUP, COUNTER] : GROUP, (node, attempt) => {
      const writes = GROUP.map((key) =>
        kind === "delete" ? remove(key) : put(key, `${attempt.writeId}`),
      );
      return transact(
        node,
        [...writes.map((write) => ({ ...write, condition })), ...extra],
        attempt,
      );
    });
    await this.#read(this.#pick([...GROUP, COUNTER]));
  }

  async #write(
    keys: readonly string[],
    send: (node: VirtualNode, attempt: Attempt) => Promise<unknown>,
  ): Promise<void> {
    const { time } = this.#cluster;
    const writeId = parseWriteId(`w${this.#users.size}`);
    const user = this.#pick(["ada", "bob"]);
    this.#users.set(writeId, user);
    for (let attempt = 1; attempt <= 2; attempt++) {
      const begun = time.now();
      const result = await this.#try((node) => send(node, { attempt, user, writeId }));
      if (!(result instanceof KvError)) {
        // This write replaces what is uncertain, unless that may stay as its sibling.
        if (this.#mode === "siblings" || attempt > 1) return;
        for (const key of keys)
          if ((this.#uncertain.get(key) ?? 0) < begun) this.#uncertain.delete(key);
        return;
      }
      if (result.outcome === "not-applied") {
        this.counts.notApplied += 1;
        return void this.#notApplied.add(writeId);
      }
      this.counts.unknown += 1;
      for (const key of keys) this.#uncertain.set(key, time.now());
    }
  }

  async #read(key: string, r?: "all"): Promise<ReadResult | undefined> {
    const read = await this.#try((node) => node.get(key, { r }));
    if (read instanceof KvError) return undefined;
    // A `strong` key's tombstone may be that of an expiry or of a rejected transaction.
    const isVersion =
      read.version?.content !== undefined || (this.#mode === "lww" && !read.expired);
    for (const version of [...read.siblings, ...(isVersion && read.version ? [read.version] : [])])
      this.#seen.set(idOf(key, version), textOf(version));
    return read;
  }

  /** A key counts only if it reads alike before and after the moment, because a value may expire in between. */
  async #settle(): Promise<void> {
    const cluster = this.#cluster;
    if (this.#mode === "siblings")
      for (const key of this.#uncertain.keys())
        if (await cluster.run(this.#read(key, "all"))) this.#uncertain.delete(key);
    const readAll = (): Promise<(ReadResult | undefined)[]> =>
      cluster.run(Promise.all(this.#keys.map((key) => this.#read(key))));
    const before = await readAll();
    const at = await moment(cluster);
    const after = await readAll();
    const states = new Map<string, string>();
    for (const [i, key] of this.#keys.entries()) {
      const [first, second] = [before[i], after[i]].map((read) => read && stateOf(read));
      if (first !== undefined && first === second && !this.#uncertain.has(key))
        states.set(key, first);
    }
    this.counts.settled += states.size;
    this.#settled.push({ at, states });
  }

  async #check(): Promise<void> {
    const limit = this.#pick([7, 1_000]);
    const versions = await this.#persistently(() => versionsOf(this.#node(), "*", { limit }));
    this.#checkVersions(versions);
    const since = this.#pick(this.#settled).at;
    const changed = await this.#persistently(() =>
      versionsOf(this.#node(), "*", { since, withValues: false }),
    );
    const changedIds = new Set(changed.map(idOfListed));
    for (const each of versions.filter((it) => this.#seen.has(idOfListed(it))))
      assert.equal(
        changedIds.has(idOfListed(each)),
        each.version.timestamp > since,
        "changes since a moment",
      );
    for (const { at, states } of new Set([this.#pick(this.#settled), ...this.#settled.slice(-2)])) {
      const snapshot = await this.#persistently(() => snapshotOf(this.#node(), "*", at, limit));
      for (const [key, state] of states)
        assert.equal(
          snapshot[key]?.trim() ?? "",
          state.trim(),
          `${key} at the settled moment ${at}`,
        );
    }
    const ofGroup = versions.filter(({ key }) => GROUP.includes(utf8Text(key) ?? ""));
    if (ofGroup.length === 0) return;
    const at = (this.#pick(ofGroup).version.timestamp - this.#below(2)) as HlcTimestamp;
    const snapshot = await this.#persistently(() => snapshotOf(this.#node(), "t/*", at));
    checkWhole(snapshot, at);
  }

  #checkVersions(versions: readonly KeyVersion[]): void {
    const texts = new Map(versions.map((each) => [idOfListed(each), textOf(each.version)]));
    for (const [id, text] of this.#seen)
      assert.equal(texts.get(id)?.trim(), text.trim(), `${id} was read, so it is in the history`);
    this.counts.seen = this.#seen.size;
    const replaced = versions.flatMap(({ version }) => this.#conditions.get(version.writeId) ?? []);
    assert.equal(
      new Set(replaced).size,
      replaced.length,
      "only one write replaces a strong version",
    );
    for (const { key, user, valueBytes, version } of versions) {
      const { content, writeId } = version;
      assert.ok(this.#keys.includes(utf8Text(key) ?? ""), "only keys that were written are listed");
      assert.ok(
        !this.#notApplied.has(writeId),
        `${writeId} was not applied, so it is not in the history`,
      );
      assert.equal(user, this.#users.get(writeId), `the user of ${writeId}`);
      assert.equal(valueBytes, content?.value.length ?? 0, `the size of ${writeId}`);
    }
  }

  /** The request's result or error. A node that crashes gives neither. */
  #try<T>(request: (node: VirtualNode) => Promise<T>): Promise<T | KvError> {
    const { promise, reject, resolve } = Promise.withResolvers<T | KvError>();
    this.#cluster.time.after(2 * TIMEOUT_MS, () =>
      resolve(new KvError("write-unknown", "no response")),
    );
    request(this.#node()).then(resolve, (error: unknown) =>
      error instanceof KvError && !/^(internal|history)/.test(error.code)
        ? resolve(error)
        : reject(error),
    );
    return promise;
  }

  /** Repeats a request that has failed for a passing reason. */
  async #persistently<T>(request: () => Promise<T>): Promise<T> {
    for (let tries = 1; ; tries++) {
      try {
        return await this.#cluster.run(request());
      } catch (error) {
        if (!(error instanceof KvError) || error.code.startsWith("history") || tries === 60)
          throw error;
        await this.#cluster.time.advance(500);
      }
    }
  }

  #node(): VirtualNode {
    return this.#pick(this.#members.filter(({ isReady }) => isReady));
  }

  #below(limit: number): number {
    return this.#cluster.rng.below(limit);
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#below(items.length)] as T;
  }
}

function checkWhole(snapshot: Record<string, string>, at: HlcTimestamp): void {
  assert.equal(new Set(GROUP.map((key) => snapshot[key])).size, 1, `a whole transaction at ${at}`);
}

function idOf(key: string, { timestamp, writeId }: VersionIdentity): string {
  return `${key} ${writeId}@${timestamp}`;
}

function idOfListed({ key, version }: KeyVersion): string {
  return idOf(utf8Text(key) ?? "", version);
}
