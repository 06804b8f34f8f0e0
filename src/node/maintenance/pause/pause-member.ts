import type { WritePause } from "../../../coordinator/sequencer/write-pause.ts";
import { EMPTY_BYTES } from "../../../core/encoding/bytes.ts";
import type { BucketName } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { parseJson } from "../../../core/messages/error.ts";
import type { ReportBytes } from "../../../core/messages/report.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import type { ReplicaResponse } from "../../../core/response.ts";
import type { PauseScope } from "../../../ports/node-view.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { CHANGE_MS_MAX } from "../../cluster/config/config-changes.ts";
import type { IntentRecovery } from "../repair/intent-recovery.ts";
import type { IntentLog, LogPage, LogPosition } from "../../replica/store/indexes/intent-log.ts";
import { encodeMeta } from "../../replica/store/meta.ts";

/** How long a bucket stays closed. It outlasts the drain and the configuration change that removes the bucket. */
const CLOSED_MS = CHANGE_MS_MAX + 5_000;

/** A request to a member, as JSON. `pause` and `close` also drain its intents. */
export type PauseRequest =
  | DrainRequest
  | { readonly action: "open-log"; readonly id: string }
  | { readonly action: "read-log"; readonly position: LogPosition };

/** `drain` holds nothing back. */
type DrainRequest =
  | {
      readonly action: "pause" | "resume" | "drain";
      readonly bucket?: undefined;
      readonly scope?: PauseScope | undefined;
    }
  | {
      readonly action: "close" | "reopen";
      readonly bucket: BucketName;
      readonly scope?: undefined;
    };

/** The response, as JSON with a checksum. */
export interface DrainState {
  /** The intents that the member had when the request arrived have ended. */
  readonly isDrained: boolean;
  /** The partitions that were in sync throughout. Only for these does the drain count towards a quorum. */
  readonly partitions: readonly number[];
  /** For `open-log` and `read-log`, unless the log has a gap. */
  readonly page?: LogPage | undefined;
}

const NOT_DRAINED: DrainState = { isDrained: false, partitions: [] };

interface PauseMemberModules {
  readonly clusterConfig: () => ClusterConfig;
  readonly intentLog: IntentLog;
  readonly intents: Pick<IntentRecovery, "drain">;
  readonly isInSync: (partition: number) => boolean;
  readonly pause: WritePause;
  readonly telemetry: Telemetry;
}

/**
 * A member's side of `ClusterPause`. `pause` holds back writes to all `strong` buckets for a consistent backup, and
 * `close` keeps transactions out of one bucket that is about to be removed. Both then drain: they end the transactions
 * that have an intent on this member. `resume` and `reopen` undo them early; both also time out.
 */
export class PauseMember {
  readonly #modules: PauseMemberModules;

  constructor(modules: PauseMemberModules) {
    this.#modules = modules;
  }

  async respond(json: Uint8Array): Promise<ReplicaResponse<ReportBytes>> {
    // Not validated further: the peer is authenticated.
    const state = await this.#apply(parseJson(json) as PauseRequest);
    return { kind: "ok", value: encodeMeta(EMPTY_BYTES, state) };
  }

  async #apply(request: PauseRequest): Promise<DrainState> {
    const { clusterConfig, intentLog, intents, isInSync } = this.#modules;
    if (request.action === "open-log")
      return { ...NOT_DRAINED, page: { keys: [], position: intentLog.open(request.id) } };
    if (request.action === "read-log")
      return { ...NOT_DRAINED, page: intentLog.read(request.position) };
    this.#updatePause(request);
    const { action, bucket } = request;
    if (action === "resume" || action === "reopen") return NOT_DRAINED;
    const epoch = clusterConfig().layout.epoch.number;
    const inSync = Array.from({ length: PARTITION_COUNT }, (_, at) => at).filter(isInSync);
    const isDrained = await intents.drain(bucket);
    // A rebalance may have deleted an intent here, which does not end it.
    const hasMoved = clusterConfig().layout.epoch.number !== epoch;
    return { isDrained, partitions: hasMoved ? [] : inSync.filter(isInSync) };
  }

  #updatePause({ action, bucket, scope }: DrainRequest): void {
    const { pause, telemetry } = this.#modules;
    switch (action) {
      case "pause":
        if (pause.start(scope))
          telemetry.log.info(
            { scope },
            "writes to strong buckets are paused for a consistent backup",
          );
        break;
      case "drain":
        break;
      case "resume":
        pause.end();
        break;
      case "close":
        pause.close(bucket, CLOSED_MS);
        break;
      case "reopen":
        pause.close(bucket, 0);
        break;
    }
  }
}
