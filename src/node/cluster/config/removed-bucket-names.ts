import { jsonOf } from "../../../core/encoding/json-fields.ts";
import { hasCode, KvError, messageOf } from "../../../core/errors.ts";
import type { BucketName, NodeId } from "../../../core/ids.ts";
import { EMPTY_INSTEAD_ADVICE } from "../../../core/layout/bucket-change.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { reasonText } from "../../../core/response.ts";
import { sleep } from "../../../ports/clock.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { Worker } from "../../background/worker.ts";
import { requestPeer, type PeerRequestModules } from "../request-peer.ts";
import type { BucketPurger, PurgeState } from "./bucket-purger.ts";
import { CHANGE_MS_MAX, type ConfigChanges } from "./config-changes.ts";

/** The interval between queries doubles, because a small bucket is purged almost at once. */
const POLL_MS_MIN = 50;
const POLL_MS_MAX = 1_000;
const RESPONSE_MS_MAX = 1_000;
/** How long the creation of a bucket waits for its name, but at most half of its timeout, to leave time to retry. */
const WAIT_MS_MAX = 5_000;

interface PurgeQueryModules extends PeerRequestModules {
  readonly self: NodeId;
  /** undefined on a coordinator-only node. */
  readonly purger: Pick<BucketPurger, "state"> | undefined;
}

interface RemovedBucketNamesModules extends PurgeQueryModules {
  readonly changes: Pick<ConfigChanges, "enqueue" | "drivesAutomaticChanges">;
  readonly telemetry: Telemetry;
}

/**
 * Makes the names of removed buckets available again. The member that drives automatic changes polls the `BucketPurger`
 * of every member, and releases a name when all have deleted its records.
 *
 * Releasing the name sooner would be safe, but slow: a member with records left would have to purge them before it
 * could adopt a configuration with the new bucket, and would serve nothing meanwhile.
 */
export class RemovedBucketNames extends Worker {
  readonly #modules: RemovedBucketNamesModules;
  #pollMs = POLL_MS_MIN;

  constructor(modules: RemovedBucketNamesModules) {
    super(modules, {
      name: "bucket-name-release",
      run: () => this.#round(),
      firstMs: 0,
      retryMs: POLL_MS_MAX,
      onError: (error) =>
        modules.telemetry.log.info(
          { why: messageOf(error) },
          "could not release the names of removed buckets",
        ),
    });
    this.#modules = modules;
  }

  onConfig(): void {
    this.#pollMs = POLL_MS_MIN;
    if (this.#modules.clusterConfig().removed.size > 0) this.wake(POLL_MS_MIN);
  }

  /** @returns the delay before the next round; undefined if no name is reserved */
  async #round(): Promise<number | undefined> {
    const { changes, clock, clusterConfig } = this.#modules;
    const { removals } = clusterConfig();
    if (removals === undefined || removals.reserved.size === 0) return undefined;
    if (!changes.drivesAutomaticChanges) return POLL_MS_MAX;
    // Removals are numbered, and each member reports up to which number it has purged. An unreachable one counts as 0.
    const upTo = Math.min(...(await queryMembers(this.#modules)).map((state) => state.upTo));
    if (upTo > removals.released && !this.isStopped)
      await changes.enqueue({ kind: "release-names", upTo }, clock.now() + CHANGE_MS_MAX);
    this.#pollMs = Math.min(2 * this.#pollMs, POLL_MS_MAX);
    return this.#pollMs;
  }
}

/**
 * Creates a bucket, and waits briefly if its name is still reserved.
 * @throws KvError `bucket-removed`, which names what it waits for, and whatever `create` throws
 */
export async function createWhenReleased(
  create: (timeoutMs: number) => Promise<ClusterConfig>,
  {
    name,
    timeoutMs = CHANGE_MS_MAX,
  }: { readonly name: BucketName; readonly timeoutMs: number | undefined },
  modules: PurgeQueryModules,
): Promise<ClusterConfig> {
  const { clock, clusterConfig } = modules;
  const begun = clock.now();
  const waitUntil = begun + Math.min(WAIT_MS_MAX, timeoutMs / 2);
  try {
    return await create(timeoutMs);
  } catch (error) {
    // Without `removals`, no name is about to be released, so waiting is useless.
    if (!hasCode(error, "bucket-removed") || clusterConfig().removals === undefined) throw error;
  }
  while (clusterConfig().removed.has(name) && clock.now() < waitUntil)
    await sleep(clock, POLL_MS_MIN);
  // The number of the removal that still reserves the name; 0 if it has been released.
  const removal = clusterConfig().removals?.reserved.get(name) ?? 0;
  const stillPurging =
    removal === 0 ? [] : (await queryMembers(modules)).filter(({ upTo }) => upTo < removal);
  // The name is released, or every member has purged the bucket and the release is imminent: try once more.
  if (stillPurging.length === 0) return create(Math.max(1, begun + timeoutMs - clock.now()));
  const why = stillPurging.map(({ node, activity }) => `${node} ${activity}`).join(", ");
  throw new KvError(
    "bucket-removed",
    `the name '${name}' is reserved until every member has deleted the removed bucket's keys: ${why}. ${EMPTY_INSTEAD_ADVICE}`,
  );
}

/** A member that is being removed as dead is left out, because its data directory is never readmitted. */
function queryMembers(
  modules: PurgeQueryModules,
): Promise<readonly (PurgeState & { readonly node: NodeId })[]> {
  const { layout } = modules.clusterConfig();
  const members = layout.members.filter(({ id }) => !layout.isDead(id));
  return Promise.all(
    members.map(async ({ id }) => ({ node: id, ...(await queryMember(id, modules)) })),
  );
}

async function queryMember(peer: NodeId, modules: PurgeQueryModules): Promise<PurgeState> {
  const { clock, purger, self } = modules;
  if (peer === self && purger !== undefined) return purger.state;
  const requested = {
    peer,
    request: { kind: "purge" },
    deadline: clock.now() + RESPONSE_MS_MAX,
  } as const;
  const response = await requestPeer(requested, modules);
  if (response.kind !== "ok") return { upTo: 0, activity: reasonText(response.reason) };
  // Not validated further: the peer is authenticated.
  const state = jsonOf(response.value) as PurgeState | undefined;
  return state ?? { upTo: 0, activity: reasonText("damaged-answer") };
}
