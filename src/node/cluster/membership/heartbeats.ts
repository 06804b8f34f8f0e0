import type { NodeId } from "../../../core/ids.ts";
import type {
  Heartbeat,
  HeartbeatResponse,
  RememberedDirectory,
} from "../../../core/messages/heartbeat.ts";
import { sleep } from "../../../ports/clock.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { HeartbeatSender, type HeartbeatSenderModules } from "./heartbeat-sender.ts";
import { IdleMode, type IdleModeOptions } from "./idle-mode.ts";

/** How long a stopping node waits for its peers to learn of the shutdown. */
const STOP_MS_MAX = 1_000;
/** A peer that sends a second heartbeat has read the response to the first. */
const HEARTBEATS_TO_CONFIRM = 2;

type SelfReport = Omit<HeartbeatResponse, "now" | "wallMs" | "wantsReport">;

interface HeartbeatsModules extends HeartbeatSenderModules {
  readonly report: () => SelfReport;
  readonly telemetry: Telemetry;
  /** The newest state of its data directory that the peer has ever reported to this node. */
  readonly remembered: (peer: NodeId) => RememberedDirectory | undefined;
  /** Called before this node responds to a heartbeat. */
  readonly onHeartbeatRequest: (heartbeat: Heartbeat) => void;
}

/** The progress of `announceStop`. */
interface Stopping {
  /** How many more heartbeats are expected from each peer. */
  readonly awaited: Map<NodeId, number>;
  readonly resolve: () => void;
}

/**
 * Sends heartbeats to all other members, and responds to theirs. Heartbeats do more than show liveness. A request says
 * what its sender remembers of the receiver's data directory, which reveals a lost or rolled-back disk. A response
 * carries the clock, the GC watermarks and the configuration version. That version extends the requester's
 * configuration lease.
 *
 * `HeartbeatSender` has the timers. `IdleMode` lowers their rate while there are no requests and no state changes.
 */
export class Heartbeats {
  readonly #self: NodeId;
  readonly #modules: HeartbeatsModules;
  readonly #sender: HeartbeatSender;
  readonly #idleMode: IdleMode;
  /** Undefined unless this node is about to stop. */
  #stopping: Stopping | undefined;

  constructor(options: IdleModeOptions, modules: HeartbeatsModules) {
    const { onHeartbeatResponse, remembered, report } = modules;
    this.#self = options.id;
    this.#modules = modules;
    this.#idleMode = new IdleMode(options, {
      ...modules,
      ownState: () => this.ownState(),
      onEnd: () => this.#sender.wake(),
    });
    this.#sender = new HeartbeatSender(options, {
      ...modules,
      onHeartbeatResponse: (peer, response) => {
        onHeartbeatResponse(peer, response);
        this.#idleMode.recordState(peer, response);
      },
      idleIntervalMs: () => this.#idleMode.intervalMs,
      buildRequest: (peer) => {
        const { directory } = report();
        const heartbeat = { from: options.id, directory, remembered: remembered(peer) };
        return { kind: "heartbeat", heartbeat };
      },
    });
  }

  start(): void {
    this.#sender.start();
  }

  /** Sends a heartbeat to the peer now, and restarts its interval. */
  beat(peer: NodeId): void {
    this.#sender.beat(peer);
  }

  /**
   * Reports this node as read-only in heartbeats, so that peers forward their writes to other replicas. Every release
   * understands that flag. Otherwise, a write forwarded to this node as it stops would have an unknown outcome.
   * Resolves when all connected peers know, or on timeout.
   */
  async announceStop(): Promise<void> {
    const { clock, membership } = this.#modules;
    // "met": the peer is connected, and heartbeats have gone both ways.
    const peers = membership.peers.filter((peer) => membership.isAtLeast(peer, "met"));
    if (peers.length === 0) return;
    const allConfirmed = new Promise<void>((resolve) => {
      this.#stopping = {
        awaited: new Map(peers.map((peer) => [peer, HEARTBEATS_TO_CONFIRM])),
        resolve,
      };
    });
    // `close` ends idle mode. That sends the postponed heartbeats now, which prompts idle peers to send theirs.
    this.#idleMode.close();
    await Promise.race([allConfirmed, sleep(clock, STOP_MS_MAX)]);
  }

  close(): void {
    this.#sender.close();
    this.#idleMode.close();
  }

  respond(heartbeat: Heartbeat): HeartbeatResponse {
    const { membership, onHeartbeatRequest } = this.#modules;
    onHeartbeatRequest(heartbeat);
    membership.recordInboundHeartbeat(heartbeat.from);
    if (this.#stopping !== undefined) countHeartbeat(heartbeat.from, this.#stopping);
    const ownState = this.ownState();
    // Version 0 means that this node does not know yet whether its configuration is current. That extends no lease.
    if (ownState.configVersion > 0) membership.propagation.recordLeaseGrant(heartbeat.from);
    this.#idleMode.recordState(this.#self, ownState);
    // In idle mode, send a heartbeat back now: the peer may have sent this one because its state has changed.
    this.#sender.echo(heartbeat.from);
    return ownState;
  }

  ownState(): HeartbeatResponse {
    const { clock, report } = this.#modules;
    const reported = report();
    const readOnly = reported.readOnly || this.#stopping !== undefined;
    return { ...reported, wallMs: clock.wallMs(), now: clock.now(), readOnly };
  }
}

/** Counts down the heartbeats awaited from the peer, and resolves once none is awaited from any peer. */
function countHeartbeat(peer: NodeId, { awaited, resolve }: Stopping): void {
  const left = awaited.get(peer) ?? 0;
  if (left > 1) awaited.set(peer, left - 1);
  else awaited.delete(peer);
  if (awaited.size === 0) resolve();
}
