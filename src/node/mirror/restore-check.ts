import { hasCode, KvError } from "../../core/errors.ts";
import type { BucketName } from "../../core/ids.ts";
import { isFinal } from "../../core/layout/finalisation.ts";
import { isRolledBack, newestCheckpoint, type Checkpoint } from "../../core/mirror/checkpoint.ts";
import { isPurging, type Mirror } from "../../core/mirror/mirror.ts";
import { canCatchUp, needsOperator, restored } from "../../core/mirror/restore.ts";
import type { SiteState } from "../../core/mirror/site-messages.ts";
import { FEATURES } from "../../core/releases/features.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { PullerModules } from "./puller.ts";

type RestoreCheckModules = PullerModules & { readonly telemetry: Telemetry };

/**
 * Detects that this whole site runs on older copies of its data directories.
 *
 * Invariant: the peer remembers only marks that a majority of this site's members had stored. So if no member has the
 * remembered mark, that majority has lost data, which a crash or a single disk cannot cause. A site raises its mark only
 * after the peer has echoed it, so a restored site cannot reach the remembered mark however long it runs alone.
 */
export class RestoreCheck {
  readonly #bucket: BucketName;
  readonly #modules: RestoreCheckModules;
  /** The progress of both sites when this worker last raised the mark. An idle mirror writes no marks. */
  #marked: string | undefined;

  constructor(bucket: BucketName, modules: RestoreCheckModules) {
    this.#bucket = bucket;
    this.#modules = modules;
  }

  /** @returns `own` unless a restore of either site must be recorded */
  async react(own: Mirror, peer: SiteState): Promise<Mirror> {
    const isPeer = peer.mirror.id === own.peerId;
    const isStale = isPeer && peer.mirror.revision < own.peerRevision;
    const isPeerRestored = isPeer && needsOperator(peer.mirror);
    if (!isStale && isPeerRestored !== (own.isPeerRestored === true))
      return { ...own, isPeerRestored };
    if (!isRolledBack(this.#checkpoint(own), peer.checkpoint)) return own;
    const { clusterConfig, local, member, telemetry } = this.#modules;
    const bucket = this.#bucket;
    const all = await local.barrier(bucket, own).catch((error: unknown) => {
      if (!hasCode(error, "members-missing")) throw error;
      const detail = `this site may have been restored from older data directories; ${error.message}`;
      throw new KvError("members-missing", detail);
    });
    member.remember(bucket, all.checkpoint);
    const checkpoint = this.#checkpoint(own);
    if (!isRolledBack(checkpoint, peer.checkpoint)) return own;
    // A salvage keeps no checkpoint, so a site without any mark cannot tell.
    if (checkpoint.mark !== undefined && own.isRestored !== true) {
      const catchesUp = canCatchUp(own, checkpoint, clusterConfig().buckets.get(bucket), peer);
      telemetry.log.warn({ bucket, catchesUp }, "this site runs on older data directories");
      if (!catchesUp && !isPurging(own)) return restored(own, peer);
    }
    await this.#store(own, peer.checkpoint.peerMark?.mark ?? 0);
    return own;
  }

  /** Raises the mark if records have moved in either direction, or a phase has changed. */
  async advance(own: Mirror, { mirror, checkpoint: peer }: SiteState): Promise<void> {
    const isEnabled = isFinal(this.#modules.clusterConfig(), FEATURES["restore-marks"].since);
    if (!isEnabled || mirror.id !== own.peerId) return;
    const { mark, storedMark, receivedRecords } = this.#checkpoint(own);
    if (mark === undefined || mark !== storedMark) return this.#store(own, mark ?? 0);
    const progress = [own.revision, receivedRecords, peer.receivedRecords].join();
    const isEchoed = peer.peerMark?.id === own.id && peer.peerMark.mark === mark;
    if (!isEchoed || progress === this.#marked) return;
    await this.#store(own, mark + 1);
    this.#marked = progress;
  }

  async #store(own: Mirror, mark: number): Promise<void> {
    const { local, member } = this.#modules;
    const bucket = this.#bucket;
    const checkpoint = member.updateCheckpoint(bucket, own, () => ({ mark }));
    await local.quorum(own, { bucket, checkpoint });
    member.updateCheckpoint(bucket, own, () => ({ storedMark: mark }));
  }

  #checkpoint(own: Mirror): Checkpoint {
    return newestCheckpoint(own, [this.#modules.member.state(this.#bucket).checkpoint]);
  }
}
