import type { ClusterDocument } from "../core/layout/cluster-document.ts";
import type { Clock } from "../ports/clock.ts";
import type { Minter } from "../ports/minter.ts";
import type { PeerHandler } from "../ports/peer-handler.ts";
import type { Rng } from "../ports/rng.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { Transport } from "../ports/transport.ts";
import type { Ballots } from "./document/ballots.ts";
import type { DocumentChanges } from "./document/document-changes.ts";
import { DocumentServer } from "./document/document-server.ts";
import type { Documents } from "./document/documents.ts";
import type { Holdings } from "./holdings.ts";
import type { Coordinators } from "./membership/coordinators.ts";
import { FreshStamps } from "./membership/fresh-stamps.ts";
import { Heartbeats } from "./membership/heartbeats.ts";
import type { Introductions } from "./peers/introductions.ts";
import type { Membership } from "./membership/membership.ts";
import type { RestOptions } from "./membership/rest.ts";
import type { Store } from "./store/store.ts";
import type { Upkeep } from "./upkeep.ts";
import { PeerServer } from "./peers/peer-server.ts";
import type { Reports } from "./peers/reports.ts";

export interface PeeringOptions extends RestOptions {
  readonly clockOffsetMaxMs: number;
}

interface PeeringModules {
  readonly ballots: Ballots;
  readonly changes: DocumentChanges;
  readonly clock: Clock;
  readonly coordinators: Coordinators;
  readonly document: () => ClusterDocument;
  readonly documents: Documents;
  readonly holdings: Holdings;
  readonly introductions: Introductions;
  readonly membership: Membership;
  readonly minter: Minter;
  readonly replica: PeerHandler;
  readonly reports: Reports;
  readonly rng: Rng;
  readonly store: Store;
  readonly telemetry: Telemetry;
  readonly transport: Transport;
  readonly upkeep: Upkeep;
}

/** What the other members have of this node: its answers, and its heartbeats. */
export class Peering {
  readonly #modules: PeeringModules;
  readonly #heartbeats: Heartbeats;
  readonly #server: PeerServer;

  constructor(options: PeeringOptions, modules: PeeringModules) {
    const { document, documents, holdings, reports, store, upkeep } = modules;
    const { forgetting, resync } = holdings;
    this.#modules = modules;
    this.#heartbeats = new Heartbeats(options, {
      ...modules,
      report: () => ({
        directory: store.directory.state,
        documentVersion: this.#isHeeded ? documents.announced : 0,
        resynchronising: !resync.isWholeEverywhere,
        readOnly: store.space.readOnly,
        transferring: holdings.isTransferring,
        listening: !this.#isHeeded && documents.announced > 0,
        counts: document().voters !== undefined && modules.membership.propagation.checkInEffect(),
        lagging: modules.coordinators.areLagging,
        claims: document().voters !== undefined && store.directory.claims,
        floor: forgetting.state,
      }),
      remembered: (peer) => resync.remembered(peer),
      onHeard: (peer, answer) => {
        holdings.onHeard(peer, answer);
        if (answer.listening !== true) documents.onHeard(peer, answer.documentVersion);
      },
      onTold: () => {
        holdings.wake();
        upkeep.transfers.wake();
        upkeep.enrolment.wake();
        upkeep.completion.wake();
      },
      onAsked: (heartbeat) => resync.onAsked(heartbeat),
    });
    const documentServer = new DocumentServer(modules);
    this.#server = new PeerServer({
      ...modules,
      onHeartbeat: (heartbeat) => this.#heartbeats.answer(heartbeat),
      onAttendance: (attendance) => {
        const wantsReport = reports.wants(attendance.from);
        const told = { ...this.#heartbeats.told(), wantsReport };
        const isTold = told.documentVersion > 0 && modules.coordinators.asked(attendance);
        return isTold ? told : { ...told, documentVersion: 0 };
      },
      onMissed: ({ keys, replica }) => {
        for (const key of keys) upkeep.missed(replica, key);
      },
      onReport: () => reports.own(),
      onTold: (told) => reports.told(told),
      isVouchedFor: () => resync.isVouchedFor,
      highestFloor: () => forgetting.highestFloor,
      onDocument: (question, deadline) => documentServer.answer(question, deadline),
      onScan: (scan, deadline) => resync.scan(scan, deadline),
      freshStamps: new FreshStamps(options, modules),
    });
    documents.watch(() => {
      for (const peer of modules.membership.follow()) this.#heartbeats.beat(peer);
      holdings.onDocument();
      // Who is alone hears no heartbeat that would wake it.
      upkeep.enrolment.wake();
    });
  }

  /**
   * A majority decides, and others rely on what this node says of its document. So it says nothing before the others had
   * the time to tell it that it lacks something.
   */
  get #isHeeded(): boolean {
    const { document, holdings, store } = this.#modules;
    if (document().voters === undefined) return true;
    return holdings.resync.hasListened && !store.directory.isForsaken;
  }

  /** Lets peers in. From here on they ask, so every other part has to be there. */
  open(): Promise<void> {
    const { document, documents, introductions, membership, transport, upkeep } = this.#modules;
    return transport.open({
      handler: (payload, answer, asker) => this.#server.handle(payload, answer, asker),
      layout: () => document().layout,
      introduction: (peer) => introductions.to(peer),
      refusalOfPeer: (peer, said) => introductions.refusalOf(peer, said),
      onLaterEpoch: () => documents.onLaterEpoch(),
      onConnected: (peer) => {
        membership.connected(peer);
        this.#heartbeats.beat(peer);
        upkeep.antiEntropy.returned();
      },
    });
  }

  start(): void {
    this.#heartbeats.start();
    this.#modules.membership.start();
  }

  /** Has peers leave this node's part to others. Resolves when they know, or soon. */
  announceStop(): Promise<void> {
    return this.#heartbeats.announceStop();
  }

  /** Requests that are answered by now are sent. */
  async close(): Promise<void> {
    this.#heartbeats.close();
    this.#modules.coordinators.close();
    this.#modules.membership.close();
    await this.#modules.transport.close();
  }
}
