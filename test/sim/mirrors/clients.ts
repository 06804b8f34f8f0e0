import { utf8 } from "../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../src/core/errors.ts";
import { parseKey, parseWriteId } from "../../../src/core/ids.ts";
import { etagOf } from "../../../src/core/version/etag.ts";
import type {
  TransactionOperation,
  WriteRequest,
  WriteResult,
} from "../../../src/ports/operations.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { SiteName } from "../../support/virtual/site-network.ts";
import { writeText, type Write } from "./ledger.ts";
import { pick } from "./scenario.ts";
import type { MirrorWorld } from "./world.ts";

export const LEASE_MS = 2_000;
const YEAR_SECONDS = 365 * 86_400;
const THINK_MS_MAX = 500;
/** The clients move on to new keys, so that later writes do not hide a lost one. */
const WRITES_PER_KEY = 4;
const CURRENT_KEYS = 4;

type Plan = Pick<Write, "site" | "key" | "kind"> & Partial<Pick<Write, "replaces">>;

/** Clients that write at both sites, whether or not those are writable. */
export class Clients {
  readonly #world: MirrorWorld;
  readonly #rng: SeededRng;
  readonly #running = new Set<Promise<unknown>>();
  readonly #sites = new Set<SiteName>();

  constructor(world: MirrorWorld) {
    this.#world = world;
    this.#rng = world.rng.fork("clients");
  }

  start(site: SiteName): void {
    this.#sites.add(site);
    const next = (): void => {
      if (!this.#sites.has(site)) return;
      const operation = this.operate(site).finally(() => this.#running.delete(operation));
      this.#running.add(operation);
      this.#world.spawn(operation);
      this.#world.time.after(this.#rng.below(THINK_MS_MAX), next);
    };
    next();
  }

  async stop(): Promise<void> {
    this.#sites.clear();
    await Promise.all(this.#running);
  }

  /** Runs one random operation. */
  async operate(site: SiteName): Promise<unknown> {
    const { bucket, ledger, scenario } = this.#world;
    const rng = this.#rng;
    if (scenario.mode === "strong" && rng.below(5) < 2)
      return rng.below(2) === 0
        ? this.#lock(site)
        : this.write({ site, key: "counter", kind: "increment" });
    const oldest = Math.floor(ledger.acked.length / WRITES_PER_KEY);
    const key = `k${rng.below(5) === 0 ? rng.below(oldest + 1) : oldest + rng.below(CURRENT_KEYS)}`;
    const kind = pick(rng, [
      "put",
      "put",
      "put",
      "put",
      "delete",
      "delete",
      "expiring put",
    ] as const);
    const longTtl = kind === "put" && rng.below(5) === 0 ? YEAR_SECONDS : undefined;
    const ttlSeconds = kind === "expiring put" ? 1 + rng.below(3) : longTtl;
    if (scenario.hasTransactions === true && rng.below(4) > 0)
      return this.#transact({ site, key, kind }, ttlSeconds);
    if (scenario.mode !== "siblings") return this.write({ site, key, kind }, { ttlSeconds });
    const read = await this.#world.call(site, (node) => node.get(key, { bucket }));
    if (read instanceof KvError) return undefined;
    await this.#world.sleep(rng.below(THINK_MS_MAX));
    const replaces = read.siblings.map(({ writeId }) => writeId);
    return this.write({ site, key, kind, replaces }, { ttlSeconds, context: read.context });
  }

  /** @returns undefined unless the write was acknowledged */
  async write(plan: Plan, options: Partial<WriteRequest> = {}): Promise<WriteResult | undefined> {
    const world = this.#world;
    const { site, key, kind } = plan;
    const write = world.ledger.begin({ replaces: [], ...plan, begunAt: world.time.now() });
    const request = { ...options, bucket: world.bucket, writeId: parseWriteId(write.id) };
    const result = await world.call(site, (node) => {
      if (kind === "increment") return node.increment(key, {}, request);
      return kind === "delete" ? node.delete(key, request) : node.put(key, write.id, request);
    });
    if (result instanceof KvError) {
      world.log(`${writeText(write)}: ${result.code}`);
      if (result.code.startsWith("bucket-")) world.sometimes.note(`refused: ${result.code}`);
      return undefined;
    }
    const { version, fencingToken: token, counter } = result;
    write.ack = {
      at: world.time.now(),
      wallMs: world.wallMs(site),
      timestamp: version.timestamp,
      token,
      counter,
    };
    world.log(`${writeText(write)}: ${JSON.stringify(write.ack)} ${write.replaces.join()}`);
    world.sometimes.note(`acknowledged: ${kind}`);
    return result;
  }

  /** The ledger takes one key per write id, so the other key is only checked. Either may be the primary. */
  async #transact(plan: Plan, ttlSeconds: number | undefined): Promise<void> {
    const world = this.#world;
    const { site, key, kind } = plan;
    const write = world.ledger.begin({ replaces: [], ...plan, begunAt: world.time.now() });
    const at = (name: string) => ({ bucket: world.bucket, key: parseKey(utf8(name)) });
    const content = { value: utf8(write.id), contentType: undefined, contentEncoding: undefined };
    const operations: readonly TransactionOperation[] = [
      { ...at(key), write: kind === "delete" ? { kind } : { kind: "put", content, ttlSeconds } },
      { ...at(`${key} guard`), condition: { ifNoneMatch: ["*"] } },
    ];
    const request = {
      operations,
      writeId: parseWriteId(write.id),
      attempt: 1,
      timeoutMs: undefined,
    };
    const result = await world.call(site, (node) => node.operations.transact(request));
    if (result instanceof KvError) return world.log(`${writeText(write)}: ${result.code}`);
    const timestamp = result.version?.timestamp ?? 0;
    const wallMs = world.wallMs(site);
    write.ack = { at: world.time.now(), wallMs, timestamp, token: timestamp, counter: undefined };
    world.log(`${writeText(write)} in a transaction: ${JSON.stringify(write.ack)}`);
    world.sometimes.note("acknowledged: transaction");
  }

  async #lock(site: SiteName): Promise<void> {
    const lease = { condition: { ifNoneMatch: ["*"] }, lease: true, ttlSeconds: LEASE_MS / 1_000 };
    const held = await this.write({ site, key: "lock", kind: "lock" }, lease);
    if (held === undefined || this.#rng.below(3) === 0) return;
    await this.#world.sleep(this.#rng.below(THINK_MS_MAX));
    await this.write(
      { site, key: "lock", kind: "delete", replaces: [held.version.writeId] },
      { condition: { ifMatch: [etagOf(held.version)] } },
    );
  }
}
