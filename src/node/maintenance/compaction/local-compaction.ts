import type {
  CompactionAction,
  CompactionProgress,
  KeptRecords,
  MemberCompaction,
} from "../../../core/compaction.ts";
import { messageOf } from "../../../core/errors.ts";
import { msOfTimestamp } from "../../../core/hlc.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Instant } from "../../../ports/clock.ts";
import { Worker } from "../../background/worker.ts";
import type { Scrub } from "../repair/scrub.ts";
import type { ExpiryCleanup } from "../../replica/changes/expiry-cleanup.ts";
import type { Store } from "../../replica/store/store.ts";
import type { KeptRecord, Sweeper, SweepRequest } from "../tombstone-gc/sweeper.ts";
import type { TombstoneGc, TombstoneGcOptions } from "../tombstone-gc/tombstone-gc.ts";

const POLL_MS = 200;
/** A member that is slow for less than this does not count as blocking the GC watermark. */
const BLOCKED_MS_MAX = 3_000;
/** The scrub passes to wait for before giving up on the fence. The first may have begun before the request. */
const PASSES_MAX = 4;
/**
 * After its own pass, this member waits this long for the others, plus `PEERS_WAIT_FACTOR` times as long as it took
 * itself, so that the limit grows with the data. Both are only estimates: on timeout, the sweep collects less.
 */
const PEERS_WAIT_BASE_MS = 120_000;
const PEERS_WAIT_FACTOR = 3;
/**
 * Deletions of two keys that never exist, and that enclose all others. LevelDB rewrites a table of its lowest level
 * only if a higher table overlaps it, and a small database may have nothing else.
 */
export const SPANNING_WRITES = [0x00, 0xff].map((byte) => ({
  key: Uint8Array.of(byte),
  value: undefined,
}));

interface LocalCompactionModules extends BaseModules {
  readonly self: NodeId;
  readonly expiryCleanup: Pick<ExpiryCleanup, "isProgressing">;
  readonly scrub: Pick<Scrub, "isUrgent" | "passes" | "requestPass">;
  readonly store: Pick<Store, "put" | "space" | "storage">;
  readonly sweeper: Pick<Sweeper, "sweepNow">;
  readonly tombstoneGc: TombstoneGc;
}

/**
 * Runs `kv compact` on this member, to free disk space now. It runs the usual background jobs, only sooner and faster,
 * so it collects nothing that the rules of tombstone GC (`TombstoneGc`) would keep. Those rules use two timestamps:
 *
 * - The write fence is at least `forgetAfterMs` in the past.
 * - The cluster GC watermark follows the fence, once every member's scrub has proved that all replicas have the writes
 *   up to there. Only tombstones up to the watermark may be collected.
 *
 * The phases are `scrubbing` until the watermark has reached the fence, `collecting` the tombstones, `compacting`
 * LevelDB, and `done`.
 */
export class LocalCompaction extends Worker {
  readonly #options: TombstoneGcOptions;
  readonly #modules: LocalCompactionModules;
  /** undefined until the first request. */
  #phase: CompactionProgress["phase"] | undefined;
  #sweep: SweepRequest | undefined;
  #bytesBefore: number | undefined;
  #bytesAfter: number | undefined;
  /** The records that the sweep could not collect, by cause and, if a bucket's settings hold them, by bucket. */
  #kept = new Map<string, KeptRecords>();
  /** Messages for the operator: why a phase did not do all of its work. The later phases run regardless. */
  #blockers = new Set<string>();

  constructor(options: TombstoneGcOptions, modules: LocalCompactionModules) {
    super(modules, {
      name: "requested-compaction",
      run: () => this.#run(),
      onError: (err) => {
        modules.telemetry.log.warn({ err }, "the requested compaction failed");
        this.#blockers.add(`the compaction failed: ${messageOf(err)}`);
        this.#phase = "done";
      },
    });
    this.#options = options;
    this.#modules = modules;
  }

  /** A request joins a compaction that is still running. */
  handle(action: CompactionAction): MemberCompaction {
    if (action === "compact" && !this.isPending) this.wake();
    const compaction = this.#phase && {
      phase: this.#phase,
      collectedRecords: this.#sweep?.collected ?? 0,
      bytesBefore: this.#bytesBefore ?? null,
      bytesAfter: this.#bytesAfter ?? null,
      kept: [...this.#kept.values()],
      blockers: [...this.#blockers],
    };
    return { node: this.#modules.self, problem: null, compaction: compaction ?? null };
  }

  async #run(): Promise<void> {
    const { expiryCleanup, scrub, store, telemetry } = this.#modules;
    telemetry.log.info({}, "an operator requested a compaction");
    this.#phase = "scrubbing";
    this.#sweep = undefined;
    this.#bytesBefore = undefined;
    this.#bytesAfter = undefined;
    this.#kept = new Map();
    this.#blockers = new Set();
    this.#bytesBefore = await store.storage.sizeBytes();
    scrub.isUrgent = true;
    try {
      // A nearly full disk must not wait for the scrub, so compact it first. The result is ignored: if the obstacle
      // remains, the second `#compact` below reports it.
      if (store.space.readOnly) await this.#compact();
      const blocker = await this.#waitForWatermark();
      if (blocker !== undefined) this.#blockers.add(`the GC watermark cannot advance: ${blocker}`);
    } finally {
      scrub.isUrgent = false;
    }
    // 0 disables tombstone GC.
    if (this.#options.forgetAfterMs > 0) await this.#collect();
    // Its rows have the names of deleted keys.
    while (expiryCleanup.isProgressing && !this.isStopped) await this.pause(POLL_MS);
    const obstacle = await this.#compact();
    if (obstacle !== undefined) this.#blockers.add(`the database was not compacted: ${obstacle}`);
    this.#bytesAfter = await store.storage.sizeBytes();
    this.#phase = "done";
    if (!this.isStopped)
      telemetry.log.info(
        { ...this.handle("show").compaction },
        "the requested compaction has ended",
      );
  }

  /**
   * Waits until the cluster GC watermark has reached the members' lowest write fence. It gives up in three cases:
   *
   * - Tombstone GC stays blocked for `BLOCKED_MS_MAX`, for example because a member is down.
   * - `PASSES_MAX` passes of this member's scrub have not reached the fence.
   * - This member's scrub has reached it, but the other members take too long (`PEERS_WAIT_BASE_MS`).
   *
   * @returns why it gave up; undefined on success, or if the node is stopping
   */
  async #waitForWatermark(): Promise<string | undefined> {
    const { clock, scrub, tombstoneGc } = this.#modules;
    // Set again, because an early `#compact` may have changed it.
    this.#phase = "scrubbing";
    const target = tombstoneGc.lowestFence;
    const begun = clock.now();
    const passesBefore = scrub.passes;
    let unblockedAt = begun;
    let peersDeadline: number | undefined;
    let requestedPass: number | undefined;
    for (; !this.isStopped; await this.pause(POLL_MS)) {
      const { blocker, lowestWatermark, state } = tombstoneGc;
      const now = clock.now();
      if (blocker !== undefined) {
        if (now - unblockedAt >= BLOCKED_MS_MAX) return blocker;
        continue;
      }
      unblockedAt = now;
      if (lowestWatermark >= target) break;
      // `compared` is the timestamp up to which this member's scrub has compared the replicas.
      const isOwnPassComplete = state.compared >= target;
      if (isOwnPassComplete) {
        peersDeadline ??= this.#peersDeadline(begun, now);
        if (now >= peersDeadline)
          return `it waits for ${tombstoneGc.membersBehind(target).join(", ")}`;
      } else if (scrub.passes - passesBefore >= PASSES_MAX) {
        return "the scrub could not compare or repair some keys; a disk may be full or have corrupt records";
      } else if (requestedPass !== scrub.passes) {
        requestedPass = scrub.passes;
        scrub.requestPass();
      }
    }
    return undefined;
  }

  /**
   * Until when to wait for the other members' scrubs. After the last of them, each member also waits out the longest
   * request timeout before it raises its watermark.
   */
  #peersDeadline(begun: Instant, ownPassEndedAt: Instant): Instant {
    const scaledWaitMs = PEERS_WAIT_FACTOR * (ownPassEndedAt - begun);
    return ownPassEndedAt + scaledWaitMs + PEERS_WAIT_BASE_MS + this.#options.requestTimeoutMaxMs;
  }

  async #collect(): Promise<void> {
    this.#phase = "collecting";
    const sweep = this.#modules.sweeper.sweepNow((record) => this.#countKept(record));
    this.#sweep = sweep;
    while (!sweep.isDone && !this.isStopped) await this.pause(POLL_MS);
    if (sweep.failure !== undefined)
      this.#blockers.add(`some records could not be collected: ${sweep.failure}`);
  }

  /**
   * Adds a tombstone or expired value that the sweep had to keep to the report. `heldBy` is set if the watermark has
   * passed it, but its bucket's change feed (`changes`) or the other cluster of its mirror still needs it.
   */
  #countKept({ bucket, bytes, deadSince, heldBy, heldForMs }: KeptRecord): void {
    const { clock, tombstoneGc } = this.#modules;
    const agedAtMs = tombstoneGc.agedAtMs(deadSince);
    const cause = heldBy ?? (agedAtMs > clock.wallMs() ? "age" : "watermark");
    // When the record can be collected: once it is old enough, or once the change feed has kept it for `heldForMs`. No
    // time is known if it waits for a mirror or for the watermark.
    const collectableAtByCause = {
      age: agedAtMs,
      changes: msOfTimestamp(deadSince) + heldForMs,
      history: agedAtMs + heldForMs,
      mirror: null,
      watermark: null,
    };
    const atMs = collectableAtByCause[cause];
    const id = heldBy === undefined ? cause : `${cause} ${bucket}`;
    const before = this.#kept.get(id);
    this.#kept.set(id, {
      cause,
      bucket: heldBy === undefined ? null : bucket,
      records: 1 + (before?.records ?? 0),
      bytes: bytes + (before?.bytes ?? 0),
      // When the group's last record can be collected; null if no time is known.
      collectableAtMs: atMs && Math.ceil(Math.max(atMs, before?.collectableAtMs ?? 0)),
    });
  }

  /** Compacts all of LevelDB. @returns what prevented that; undefined on success, or if the node is stopping */
  async #compact(): Promise<string | undefined> {
    const { store } = this.#modules;
    if (this.isStopped) return undefined;
    this.#phase = "compacting";
    return store.storage.compact({
      // Written after the flush, so that they land in a new table above all others.
      afterFlush: () => store.put(...SPANNING_WRITES),
      isCancelled: () => this.isStopped,
    });
  }
}
