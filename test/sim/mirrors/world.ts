import { Sometimes } from "../../support/checkers/sometimes.ts";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../src/core/errors.ts";
import { parseBucketName, parseKey, type BucketName } from "../../../src/core/ids.ts";
import type { MirrorStatus } from "../../../src/core/mirror/status.ts";
import { parseRecordKey, recordKey } from "../../../src/core/record-key.ts";
import { merge } from "../../../src/core/version/merge.ts";
import { decodeRecord, type KvRecord } from "../../../src/core/version/record.ts";
import type { Version } from "../../../src/core/version/version.ts";
import { sleep } from "../../../src/ports/clock.ts";
import { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { VirtualTime } from "../../../src/simulation/adapters/virtual-clock.ts";
import { Turns } from "../../../src/testing/seeded/turns.ts";
import type { SiteName } from "../../support/virtual/site-network.ts";
import { TwoSites } from "../../support/virtual/two-sites.ts";
import type { VirtualNode } from "../../support/virtual/virtual-node.ts";
import type { Trace } from "../world/trace.ts";
import { Ledger, versionText, Violation } from "./ledger.ts";
import { pick, type MirrorScenario } from "./scenario.ts";

export const SITES: readonly SiteName[] = ["a", "b"];
/** The lowest value that a bucket accepts. */
export const DELETES_KEPT_SECONDS = 3_600;
const WAIT_MS_MAX = 120_000;
const POLL_MS = 200;
export const MEMBER_SKEW_MS_MAX = 50;
export const OFFSET_MS_MAX = 500;
const SYNC_MS_MAX = 8;

const OPTIONS = {
  antiEntropyKeysPerSecond: 1_000_000,
  antiEntropyEveryMs: 10_000,
  clockOffsetMaxMs: OFFSET_MS_MAX,
  diskPollMs: 60_000,
  heartbeatEveryMs: 500,
  requestTimeoutMaxMs: 2_000,
};
const COLLECTING = { antiEntropyEveryMs: 1_000, forgetAfterMs: 1_000 };

/** The two sites of one run, and what the clients, the operator and the checkers share. */
export class MirrorWorld {
  readonly scenario: MirrorScenario;
  readonly sites: TwoSites;
  readonly time: VirtualTime;
  readonly bucket: BucketName;
  readonly ledger: Ledger;
  readonly rng: SeededRng;
  readonly sometimes = new Sometimes();
  /** Rejects when a background task fails. */
  readonly failed: Promise<never>;
  /** The site that the operator has made the source. */
  source: SiteName = "a";
  readonly #coordinators: Record<SiteName, VirtualNode[]> = { a: [], b: [] };
  readonly #calls = new Map<(error: KvError) => void, VirtualNode>();
  readonly #trace: Trace;
  #fail: (error: unknown) => void = () => {};

  private constructor(scenario: MirrorScenario, sites: TwoSites, trace: Trace) {
    this.scenario = scenario;
    this.sites = sites;
    this.time = sites.time;
    this.bucket = parseBucketName(scenario.bucket);
    this.ledger = new Ledger(scenario.mode);
    this.rng = new SeededRng(scenario.seed).fork("world");
    this.#trace = trace;
    this.failed = new Promise((_, reject) => (this.#fail = reject));
  }

  static async open(scenario: MirrorScenario, trace: Trace): Promise<MirrorWorld> {
    const { seed, mode, collects, a, b } = scenario;
    const rng = new SeededRng(seed).fork("skew");
    const cluster = ({ members, clockOffsetMs }: typeof a) => ({
      nodes: members,
      wallOffsetsMs: Array.from(
        { length: members },
        () => clockOffsetMs + rng.below(MEMBER_SKEW_MS_MAX),
      ),
    });
    const sites = await TwoSites.open({
      seed,
      time: new VirtualTime({ drain: new Turns().drain }),
      bucket:
        scenario.bucket === "default" ? { mode, deletesKeptSeconds: DELETES_KEPT_SECONDS } : {},
      options: { ...OPTIONS, ...(collects && COLLECTING) },
      a: cluster(a),
      b: cluster(b),
    });
    const world = new MirrorWorld(scenario, sites, trace);
    for (const site of SITES) {
      for (const node of sites[site].nodes) world.#watchDisk(site, node);
      const { hasCoordinator, clockOffsetMs } = scenario[site];
      if (hasCoordinator)
        world.#coordinators[site].push(await sites[site].coordinator("c1", clockOffsetMs));
    }
    return world;
  }

  log(event: string): void {
    this.#trace.note(this.time.now(), event);
  }

  reached(state: string): void {
    this.log(state);
    this.sometimes.note(state);
  }

  spawn(task: Promise<unknown>): void {
    task.catch(this.#fail);
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.time.clock(), ms);
  }

  /** Waits until `obstacle` returns nothing. @throws Violation with its last result */
  async eventually(checker: string, obstacle: () => string | false | undefined): Promise<void> {
    const deadline = this.time.now() + WAIT_MS_MAX;
    for (let last = obstacle(); typeof last === "string"; last = obstacle()) {
      if (this.time.now() > deadline) {
        const statuses = JSON.stringify(SITES.map((site) => this.statuses(site)[0]));
        throw new Violation(checker, `${last} after ${WAIT_MS_MAX} ms; ${statuses}`);
      }
      await this.sleep(POLL_MS);
    }
  }

  machines(site: SiteName): readonly VirtualNode[] {
    return [...this.#coordinators[site], ...this.sites[site].nodes];
  }

  /** What each running member would export as metrics. */
  statuses(site: SiteName): readonly MirrorStatus[] {
    return this.sites[site].nodes.flatMap((node) => (node.isReady ? node.mirrors.latest() : []));
  }

  /** Sends a request to a random node of the site. */
  call<T>(site: SiteName, request: (node: VirtualNode) => Promise<T>): Promise<T | KvError> {
    const ready = this.machines(site).filter((node) => node.isReady && node.isMember);
    if (ready.length === 0) return Promise.resolve(new KvError("members-missing", "no node is up"));
    const node = pick(this.rng, ready);
    return new Promise((resolve, reject) => {
      this.#calls.set(resolve, node);
      // On the node's clock, because a paused process takes no request.
      node.clock.soon(() => {
        void Promise.resolve(node)
          .then(request)
          .then(resolve, (error: unknown) =>
            error instanceof KvError ? resolve(error) : reject(error),
          )
          .finally(() => this.#calls.delete(resolve));
      });
    });
  }

  /** Repeats the request until it succeeds. */
  async retry<T>(site: SiteName, request: (node: VirtualNode) => Promise<T>): Promise<T> {
    const deadline = this.time.now() + WAIT_MS_MAX;
    for (;;) {
      const result = await this.call(site, request);
      if (!(result instanceof KvError)) return result;
      this.log(`${site} responds ${result.code}: ${result.message}`);
      if (this.time.now() > deadline)
        throw new Violation("progress", `${site} keeps responding: ${result.message}`);
      await this.sleep(2 * POLL_MS);
    }
  }

  kill(node: VirtualNode): void {
    checkLog(node);
    node.kill();
    for (const [resolve, callee] of this.#calls) {
      if (callee === node) resolve(new KvError("members-missing", "the node was killed"));
    }
  }

  start(site: SiteName, node: VirtualNode): Promise<void> {
    this.#watchDisk(site, node);
    const started = node.start();
    // A kill during an fsync leaves records that were not reported. Opening the disk has just recovered them.
    for (const [key, bytes] of node.disk.entries()) node.disk.onStored(key, bytes);
    return started;
  }

  /** By the site's fastest clock. */
  wallMs(site: SiteName): number {
    return Math.max(...this.machines(site).map(({ clock }) => clock.wallMs()));
  }

  /** Advances every wall clock past the tombstone retention, which would take too long to simulate. */
  stepClocks(times = 1): void {
    this.log(`all clocks advance by ${times} h`);
    for (const node of SITES.flatMap((site) => this.machines(site)))
      node.wallOffsetMs += times * DELETES_KEPT_SECONDS * 1_000;
  }

  /** The key's records on the site's disks. */
  records(site: SiteName, key: string, bucket = this.bucket): readonly KvRecord[] {
    const address = recordKey(bucket, parseKey(utf8(key)));
    return this.sites[site].nodes.flatMap(({ disk }) => recordOf(address, disk.get(address)) ?? []);
  }

  /** The key's newest unexpired versions on the site's disks. Unlike a read, this repairs nothing. */
  versions(site: SiteName, key: string): readonly Version[] {
    const address = recordKey(this.bucket, parseKey(utf8(key)));
    const [first, ...others] = this.records(site, key);
    if (first === undefined) return [];
    const { versions } = others.reduce((a, b) => merge(address, a, b), first);
    return versions.filter(({ expiresAt = Infinity }) => expiresAt > this.wallMs(site));
  }

  #watchDisk(site: SiteName, node: VirtualNode): void {
    const { disk } = node;
    disk.pause = (work) =>
      work === "sync" ? sleep(node.clock, this.rng.fraction() * SYNC_MS_MAX) : Promise.resolve();
    disk.onStored = (key, bytes) => {
      for (const version of recordOf(key, bytes)?.versions ?? []) {
        const stored = this.ledger.byId.get(version.writeId)?.stored[site];
        const text = versionText(version);
        if (stored?.has(text) === false) this.log(`${site}/${node.id} stores ${text}`);
        stored?.set(text, version);
      }
    };
  }
}

/** @throws if the node's current process has logged a bug or a storage error */
export function checkLog({ id, storageErrors, telemetry }: VirtualNode): void {
  const bug = telemetry.lines.find(({ message }) => message === "bug");
  const cause = bug?.fields["err"] ?? storageErrors[0];
  if (cause !== undefined) throw new Error(`${id} has logged a bug`, { cause });
}

function recordOf(key: Uint8Array, bytes: Uint8Array | undefined): KvRecord | undefined {
  const address = parseRecordKey(key);
  const record = address && bytes && decodeRecord(address, bytes);
  return record?.kind === "record" ? record : undefined;
}
