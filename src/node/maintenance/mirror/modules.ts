import type { ConfigWaits } from "../../../coordinator/admission/config-guard.ts";
import type { Operations } from "../../../ports/operations.ts";
import type { Rng } from "../../../ports/rng.ts";
import type { ClusterModules } from "../../../ports/base-modules.ts";
import type { LocalSite } from "./local-site.ts";
import type { PeerSite } from "./peer-site.ts";
import type { RecordFeed } from "../../../coordinator/mirror/record-feed.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { MirrorMember } from "./mirror-member.ts";
import type { HlcTimestamp } from "../../../core/hlc.ts";
import type { RecordWriter } from "../../../coordinator/mirror/record-writer.ts";

/** What any node needs to serve operators and the other site of a mirror. `node/wiring/mirroring.ts` assembles it. */
export interface MirrorModules extends ConfigWaits, ClusterModules {
  /** @throws KvError `clock-unsafe` if this node's clock is too far from those of the members */
  readonly checkClock: () => void;
  readonly clockOffsetMaxMs: number;
  readonly configLease: { readonly holds: boolean; readonly hasHeld: boolean };
  readonly configManager: { readonly isBehind: boolean };
  /** Reads this site's records, to send them or to compare them. */
  readonly feed: RecordFeed;
  readonly localSite: LocalSite;
  readonly operations: Pick<Operations, "list">;
  readonly peerSite: PeerSite;
  readonly rng: Rng;
}

/** What a member needs in addition, to run the worker of a mirror. */
export interface MirrorWorkerModules extends MirrorModules {
  readonly self: NodeId;
  /** The cluster GC watermark: all replicas agree up to this timestamp. */
  readonly clusterWatermark: () => HlcTimestamp;
  readonly isDiskLow: () => boolean;
  readonly isUp: (member: NodeId) => boolean;
  /** This member's copies of the checkpoints. */
  readonly member: MirrorMember;
  /** Stores the records that arrive from the other site. */
  readonly writer: RecordWriter;
}
