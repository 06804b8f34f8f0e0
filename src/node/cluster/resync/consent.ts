import type { NodeId } from "../../../core/ids.ts";
import type { Heartbeat, HeartbeatResponse } from "../../../core/messages/heartbeat.ts";
import type { StorageWrite } from "../../../ports/storage.ts";
import { CONSENT_KEY, decodeMeta, encodeMeta } from "../../replica/store/meta.ts";
import type { ResyncState, ResyncStateModules, ResyncStateOptions } from "./resync-state.ts";

/** `pending`: only the peers know whether the option is new. `spent`: it is not, and accepts nothing more. */
type Stage = "absent" | "pending" | "given" | "spent";

/**
 * Decides whether `--accept-data-loss` is an operator's consent, or a leftover in a unit file or in Helm values.
 *
 * What must hold: the option counts only if the node's previous start did not have it. Say that it stays set on n3,
 * which later loses its disk while n1 reboots. If it counted, n3 would copy from n2 alone, and a write that n1 still
 * has would read as absent.
 *
 * The data directory remembers the option, but may be what is lost next. So the peers store it too, with their history
 * of the directory, and a new directory accepts nothing until every peer that it has reached has reported.
 */
export class Consent {
  readonly #modules: ResyncStateModules;
  #stage: Stage;
  readonly #reached = new Set<NodeId>();
  readonly #reported = new Set<NodeId>();
  #hasReachedIntactPeer = false;

  private constructor(stage: Stage, modules: ResyncStateModules) {
    this.#stage = stage;
    this.#modules = modules;
    if (stage === "spent") modules.telemetry.log.warn({}, SPENT);
  }

  static async open(options: ResyncStateOptions, modules: ResyncStateModules): Promise<Consent> {
    const { clusterConfig, directory, put, storage } = modules;
    const [bytes] = await storage.getMany([CONSENT_KEY]);
    if (!options.acceptDataLoss) {
      if (bytes !== undefined) await put({ key: CONSENT_KEY, value: undefined });
      return new Consent("absent", modules);
    }
    if (bytes !== undefined && decodeMeta(CONSENT_KEY, bytes) !== "pending")
      return new Consent("spent", modules);
    const hasPeers = clusterConfig().layout.others(options.id).length > 0;
    const isUnknown = directory.isNew || bytes !== undefined;
    return new Consent(isUnknown && hasPeers ? "pending" : "given", modules);
  }

  /** The node runs with the option, whether or not that counts. */
  get isSet(): boolean {
    return this.#stage !== "absent";
  }

  get isGiven(): boolean {
    return this.#stage === "given";
  }

  /** What the next start must find. Store it with the effects of the consent, or after them. */
  get writes(): readonly StorageWrite[] {
    return this.isSet ? [{ key: CONSENT_KEY, value: encodeMeta(CONSENT_KEY, this.#stage) }] : [];
  }

  onHeartbeatResponse(peer: NodeId, { resynchronising }: HeartbeatResponse): void {
    this.#reached.add(peer);
    this.#hasReachedIntactPeer ||= !resynchronising;
  }

  /** @returns whether this heartbeat has decided a pending consent, either way */
  decide({ from, remembered }: Heartbeat, { cause }: Pick<ResyncState, "cause">): boolean {
    if (this.#stage !== "pending") return false;
    const { directory, isBehind, telemetry } = this.#modules;
    this.#reported.add(from);
    if (remembered?.hadConsent === true && remembered.directoryId !== directory.state.directoryId) {
      this.#stage = "spent";
      telemetry.log.warn({ peer: from }, SPENT);
      return true;
    }
    // Peers that have lost their own disks remember nothing, so their reports alone prove nothing.
    if (isBehind() || (cause === "new" && !this.#hasReachedIntactPeer)) return false;
    if (!this.#reached.isSubsetOf(this.#reported)) return false;
    this.#stage = "given";
    return true;
  }
}

const SPENT =
  "--accept-data-loss was already set at this node's previous start, so it accepts no further loss; remove it";
