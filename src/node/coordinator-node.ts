import { Spares } from "../coordinator/rounds/spares.ts";
import type { SpareOptions } from "../coordinator/rounds/spares.ts";
import { ClusterSecret } from "../core/access/cluster-secret.ts";
import { ACTOR_BYTES } from "../core/causal/causal-context.ts";
import { hex } from "../core/encoding/bytes.ts";
import { NO_STAMP } from "../core/hlc.ts";
import { parseActorId, parseNodeId } from "../core/ids.ts";
import type { NodeId } from "../core/ids.ts";
import type { ClusterDocument } from "../core/layout/cluster-document.ts";
import type { DocumentChange } from "../core/layout/document-change.ts";
import type { MemberProgram } from "../core/layout/programs.ts";
import { refusalOfPeer, removalOf } from "../core/membership/refused-peer.ts";
import { VERSION } from "../core/releases/build.ts";
import { FEATURES } from "../core/releases/features.ts";
import type { Introduction } from "../core/releases/features.ts";
import { NEVER } from "../ports/buggify.ts";
import type { MemberView, UpgradeView } from "../ports/node-view.ts";
import type { Operations } from "../ports/operations.ts";
import type { Rng } from "../ports/rng.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { Transport } from "../ports/transport.ts";
import { Coordination } from "./coordination.ts";
import type { CoordinationOptions } from "./coordination.ts";
import { DocumentClient } from "./document/document-client.ts";
import { Documents } from "./document/documents.ts";
import { ForwardedChanges } from "./document/forwarded-changes.ts";
import { Newcomers } from "./document/newcomers.ts";
import { HeardFloors } from "./forgetting/heard-floors.ts";
import { Attending } from "./membership/attending.ts";
import { Membership } from "./membership/membership.ts";
import type { MembershipOptions } from "./membership/membership.ts";
import type { NodeModules } from "./node.ts";
import { MemberReplicas } from "./peers/member-replicas.ts";
import { Reports } from "./peers/reports.ts";
import { MissedWritesTeller } from "./repair/missed-writes.ts";
import type { ServedNode } from "./served-node.ts";
import { CurrentDocument } from "./store/current-document.ts";
import { StampLease } from "./store/stamp-lease.ts";

const NO_VOTE = { directory: undefined, claims: false } as const;
const RUN_BYTES = 3;
const NAME_LENGTH_MAX = 24;

type CoordinatorNodeOptions = CoordinationOptions & MembershipOptions & SpareOptions;
type CoordinatorNodeModules = Omit<NodeModules, "onStorageError" | "storage">;

interface CoordinatorNodeParts {
  readonly attending: Attending;
  readonly changes: ForwardedChanges;
  readonly coordination: Coordination;
  readonly documents: Documents;
  readonly membership: Membership;
  readonly missed: MissedWritesTeller;
  readonly newcomers: Newcomers;
  readonly reports: Reports;
  readonly telemetry: Telemetry;
  readonly transport: Transport;
}

/**
 * A node that coordinates what clients ask for and holds nothing: no keys, no vote, no directory. It is no member, so it
 * comes and goes as it likes, and nobody waits for it. docs/design/010-coordinators.md
 */
export class CoordinatorNode implements ServedNode {
  readonly isMember = true;
  readonly isTransferring = false;
  readonly arriving = 0;
  readonly arrivingMs = undefined;
  readonly awaited = [];
  readonly coordinators = [];
  readonly diskLacks = undefined;
  readonly readOnly = false;
  readonly resync = undefined;
  readonly #parts: CoordinatorNodeParts;

  private constructor(parts: CoordinatorNodeParts) {
    this.#parts = parts;
  }

  /**
   * Makes the parts of the node, each from those before it, and begins to look for the members.
   *
   * @param options `id` has to be a name that no other run of any node has, see {@link passingId}
   */
  static async open(
    options: CoordinatorNodeOptions,
    given: CoordinatorNodeModules,
  ): Promise<CoordinatorNode> {
    const { telemetry, transport } = given;
    const self = options.id;
    const current = new CurrentDocument(given.document);
    const modules = { buggify: NEVER, ...given, self, current, document: current.get };
    const membership = new Membership(options, { ...modules, voter: () => NO_VOTE });
    const asking = { ...modules, membership, transport: membership.transport };
    const client = new DocumentClient(asking);
    const documents = new Documents({
      ...asking,
      client,
      hasPart: () => true,
      store: { hadDocument: false, putDocument: async () => {} },
    });
    const checkClock = (): void => membership.clockGuard.check();
    const stamps = await passingStamps(options, { ...modules, checkClock });
    const floors = new HeardFloors(() => current.get().layout.members.map(({ id }) => id));
    const replicas = new MemberReplicas(self, {
      ...asking,
      isArriving: () => false,
      replica: undefined,
    });
    const missed = new MissedWritesTeller(asking);
    replicas.watch((replica, key) => missed.add(replica, key));
    const coordination = new Coordination(options, {
      ...asking,
      caughtUp: documents.caughtUp.bind(documents),
      rightToAct: membership.actingRight.held.bind(membership.actingRight),
      checkClock,
      forgetting: floors,
      minters: replicas.minters(undefined),
      replicas,
      secret: given.secret ?? new ClusterSecret(undefined),
      spares: new Spares(options),
      stamps,
    });
    const reports = new Reports(asking);
    const attending = new Attending(options, {
      ...asking,
      onHeard: (peer, answer) => {
        if (answer.wantsReport === true) void reports.tell(peer);
        floors.onHeard(peer, answer);
        const { documentVersion } = answer;
        // Who does not say which document it has may say so in a moment. This node has none of its own to go by.
        if (documentVersion > 0) documents.onHeard(peer, documentVersion);
      },
      onTold: () => {},
    });
    documents.watch(() => {
      membership.follow();
      attending.onDocument();
    });
    await transport.open({
      // Nobody dials it.
      handler: () => {},
      layout: () => current.get().layout,
      introduction: (peer) => introductionOf(current.get(), peer),
      refusalOfPeer: (peer, said) => refusalOf(self, current.get(), { peer, said }),
      onConnected: (peer) => {
        membership.connected(peer);
        // No member has anything to tell it about a directory.
        membership.asked(peer);
        attending.beat(peer);
      },
    });
    attending.start();
    membership.start();
    coordination.start();
    telemetry.log.info({ actor: stamps.actor }, "node is open, and coordinates only");
    const changes = new ForwardedChanges({ ...asking, client, documents });
    const newcomers = new Newcomers({ ...asking, changes });
    const parts = { attending, changes, coordination, documents, membership, missed, newcomers };
    return new CoordinatorNode({ ...parts, reports, telemetry, transport });
  }

  get operations(): Operations {
    return this.#parts.coordination.coordinator;
  }

  get reports(): Reports {
    return this.#parts.reports;
  }

  get document(): ClusterDocument {
    return this.#parts.documents.current;
  }

  get isInformed(): boolean {
    return this.#parts.documents.isInformed;
  }

  get clockProblem(): string | undefined {
    return this.#parts.membership.clockGuard.problem;
  }

  get cutOff(): string | undefined {
    return this.#parts.membership.reachGuard.problem;
  }

  get upgrade(): UpgradeView {
    const { membership } = this.#parts;
    const programs = this.document.layout.members.map(({ id }): MemberProgram => {
      const said = membership.introductionOf(id);
      const { directoryId, identity, release, since } = said ?? {};
      return { id, release, since, identity, directoryId };
    });
    return { programs, finalAtMs: undefined };
  }

  /** @throws KvError as `DocumentChanges.change` */
  async change(change: DocumentChange, timeoutMs?: number): Promise<ClusterDocument> {
    const { changes, newcomers } = this.#parts;
    const changed = await changes.change(change, timeoutMs);
    await newcomers.check(change, changed);
    return changed;
  }

  member(node: NodeId): MemberView {
    return this.#parts.membership.view(node);
  }

  showState(): void {
    const { metrics } = this.#parts.telemetry;
    metrics.layoutEpoch.with().set(this.document.layout.epoch.number);
    metrics.documentVersion.with().set(this.document.version);
  }

  /** Resolves when it has heard from its cluster: it has no directory about which anybody could have something to say. */
  judged(): Promise<void> {
    const { documents } = this.#parts;
    if (documents.isInformed) return Promise.resolve();
    return new Promise((resolve) => {
      documents.watch(resolve);
    });
  }

  endWatches(): void {
    this.#parts.coordination.endWaits();
  }

  idle(): Promise<void> {
    return this.#parts.coordination.coordinator.idle();
  }

  async close(): Promise<void> {
    const { attending, membership, missed, transport } = this.#parts;
    await missed.close();
    await attending.close();
    membership.close();
    await transport.close();
  }
}

/** The name of one run of a node that coordinates only: members tell by it who may still act by what they have said. */
export function passingId(id: NodeId, rng: Rng): NodeId {
  return parseNodeId(`${id.slice(0, NAME_LENGTH_MAX)}-${hex(rng.bytes(RUN_BYTES))}`);
}

/** Nobody mints as their actor afterwards, so nothing has to outlive this run. */
function passingStamps(
  { clockOffsetMaxMs }: Pick<CoordinatorNodeOptions, "clockOffsetMaxMs">,
  { checkClock, clock, rng }: Pick<NodeModules, "clock" | "rng"> & { checkClock: () => void },
): Promise<StampLease> {
  const actor = parseActorId(hex(rng.bytes(ACTOR_BYTES)));
  const modules = { checkClock, clock, clockOffsetMaxMs, rng, persist: async () => {} };
  return StampLease.open({ actor, lease: NO_STAMP }, modules);
}

/** A member that is taken for dead may come back. No other member listens to it, so it could do nothing for this node. */
function refusalOf(
  id: NodeId,
  document: ClusterDocument,
  member: { readonly peer: NodeId; readonly said: Introduction | undefined },
): string | undefined {
  if (document.layout.isDead(member.peer)) return removalOf(document, member);
  return refusalOfPeer({ id, finality: document.finality }, member);
}

function introductionOf({ finality, layout }: ClusterDocument, to: NodeId): Introduction {
  return {
    release: VERSION,
    features: Object.keys(FEATURES),
    since: 0,
    identity: finality?.identity,
    established: layout.isEstablished(to),
    role: "coordinator",
  };
}
