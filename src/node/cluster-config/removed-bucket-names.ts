import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import { messageOf } from "../../core/errors.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import type { ListResponse } from "../../core/messages/list.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pauses } from "../pauses.ts";
import type { TombstoneGcOptions } from "../tombstone-gc/tombstone-gc.ts";
import type { ConfigChanges } from "./config-changes.ts";

/** Names looked up in one round, the oldest first. Each costs a look into every partition of every member. */
const NAMES_MAX = 1_000;
/** For the answers of all members about one name, and for the change. */
const ANSWER_MS_MAX = 10_000;
/** Share of the time that is spent on waiting, so that clients notice nothing. */
const REST_PER_LOOK = 4;

interface FormerNamesModules {
  readonly changes: Pick<ConfigChanges, "inOrder" | "isSequencer">;
  readonly clock: Clock;
  readonly document: () => ClusterConfig;
  /** Every member is up and has this document, and no partition is moving. */
  readonly isSteady: () => boolean;
  readonly replicas: Replicas;
  readonly telemetry: Telemetry;
}

/**
 * Frees the names of removed buckets. Under a name that is used again, whatever a disk still held of the old bucket would
 * be its keys again. So the member that puts changes in order asks every member, and forgets a name once all of them
 * have twice in a row held nothing under it: what was on its way the first time has arrived by the second.
 *
 * None is forgotten before the cluster is final: a member that goes back to release 0.1.0 could bring back an old value
 * under a name that is used again.
 */
export class RemovedBucketNames {
  readonly #options: TombstoneGcOptions;
  readonly #modules: FormerNamesModules;
  readonly #pauses: Pauses;
  #gone: ReadonlySet<BucketName> = new Set();

  constructor(options: TombstoneGcOptions, modules: FormerNamesModules) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
  }

  /** Looks from time to time, and more often than removed data leaves the disks. */
  start(): void {
    if (this.#options.forgetAfterMs > 0) void this.#run();
  }

  stop(): void {
    this.#pauses.end();
  }

  async #run(): Promise<void> {
    for (;;) {
      await this.#pauses.pause(this.#options.forgetAfterMs / 4);
      if (this.#pauses.ended) return;
      try {
        await this.#round();
      } catch (error) {
        // Members may be missing for a change. The next round finds the same names again.
        this.#modules.telemetry.log.info(
          { why: messageOf(error) },
          "could not free the names of removed buckets",
        );
      }
    }
  }

  async #round(): Promise<void> {
    const { changes, clock, document } = this.#modules;
    const before = this.#gone;
    const gone = new Set<BucketName>();
    this.#gone = gone;
    if (!changes.isSequencer || document().finality === undefined) return;
    for (const name of [...document().removed].slice(0, NAMES_MAX)) {
      if (this.#pauses.ended || !this.#modules.isSteady()) return;
      const begun = clock.now();
      if (await this.#isGone(name)) gone.add(name);
      await this.#pauses.pause(REST_PER_LOOK * (clock.now() - begun));
    }
    const names = [...gone].filter((name) => before.has(name));
    if (names.length === 0 || this.#pauses.ended) return;
    await changes.inOrder({ kind: "forget-names", names }, clock.now() + ANSWER_MS_MAX);
  }

  /** Whether every member says that it holds nothing of the bucket. */
  async #isGone(bucket: BucketName): Promise<boolean> {
    const { document, replicas } = this.#modules;
    const members = document().layout.members.map(({ id }) => id);
    const answers = await Promise.all(members.map((member) => this.#ask(member, bucket)));
    return (
      members.every((member) => replicas.isPrompt(member)) &&
      answers.every((it) => it.kind === "ok" && it.value.ended && it.value.entries.length === 0)
    );
  }

  #ask(member: NodeId, bucket: BucketName): Promise<ReplicaResponse<ListResponse>> {
    const { clock, replicas } = this.#modules;
    const range = { bucket, prefix: EMPTY_BYTES, after: undefined };
    const request = { range, partitions: ALL, entriesMax: 1, withRecent: false };
    return new Promise((resolve) => {
      replicas.of(member).list(request, clock.now() + ANSWER_MS_MAX, resolve);
    });
  }
}

const ALL = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
