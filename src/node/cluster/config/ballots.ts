import { assert } from "../../../core/assert.ts";
import { clusterConfigJson } from "../../../core/layout/config-json.ts";
import {
  isHigherBallot,
  parseAccepted,
  parseBallot,
  type AcceptedConfig,
  type ConfigBallot,
  type ConfigVote,
  type VoteRequest,
} from "../../../core/messages/config-vote.ts";
import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { KvError } from "../../../core/errors.ts";
import { readClusterConfig } from "../../../core/messages/cluster-config.ts";
import type { Storage } from "../../../ports/storage.ts";
import type { ConfigLease } from "../membership/config-lease.ts";
import type { Coordinators } from "../membership/coordinators.ts";
import type { ConfigurationPropagation } from "../membership/configuration-propagation.ts";
import { SerialQueue } from "../../background/serial-queue.ts";
import type { Resync } from "../resync/resync.ts";
import { damagedEntry, decodeMeta, encodeMeta, metaKey } from "../../replica/store/meta.ts";
import type { Store } from "../../replica/store/store.ts";
import type { ConfigManager } from "./config-manager.ts";

const BALLOT_KEY = metaKey("ballot");

type TakeRequest = Extract<VoteRequest, { readonly ask: "take" }>;
type BallotRequest = Exclude<VoteRequest, TakeRequest>;

/** What this member has promised and accepted for the next version of the cluster configuration. */
interface AcceptorState {
  readonly version: number;
  readonly promised: ConfigBallot;
  readonly accepted?: AcceptedConfig | undefined;
}

interface BallotsModules {
  readonly coordinators: Pick<Coordinators, "previousLeaseAgeMs">;
  readonly configManager: Pick<ConfigManager, "adopt" | "current" | "stored">;
  readonly membership: {
    readonly propagation: Pick<ConfigurationPropagation, "previousLeaseAgesMs">;
    readonly configLease: Pick<ConfigLease, "onAccepted">;
  };
  readonly resync: Pick<Resync, "hasWaitedForPeers">;
  readonly store: Pick<Store, "directory" | "putTracked" | "space">;
}

/**
 * The Paxos acceptor for cluster configurations; `MajorityChanges` is the proposer. Each version is decided by
 * single-decree Paxos (Lamport, "Paxos Made Simple", 2001) among the voters of the previous version. It serves three
 * requests: `promise` (phase 1), `accept` (phase 2), and `take`, which delivers a decided configuration.
 *
 * Invariant: a voter never forgets a promise or an accepted proposal. If n1 and n2 accepted version 8 and n2 forgot it,
 * n2 and n3 could decide a different version 8. So both are on disk before the response. A lost or restored disk
 * forgets them anyway. Every vote therefore names its data directory, and counts only if the configuration lists that
 * directory for the member.
 */
export class Ballots {
  readonly #modules: BallotsModules;
  #state: AcceptorState | undefined;
  readonly #voting = new SerialQueue();

  private constructor(modules: BallotsModules, entry: AcceptorState | undefined) {
    this.#modules = modules;
    this.#state = entry;
  }

  /** @throws KvError `directory-damaged`, because a member that lost a promise could vote against that promise. */
  static async open(storage: Storage, modules: BallotsModules): Promise<Ballots> {
    const [bytes] = await storage.getMany([BALLOT_KEY]);
    if (bytes === undefined) return new Ballots(modules, undefined);
    const entry = parseState(decodeMeta(BALLOT_KEY, bytes));
    if (entry !== undefined) {
      if (entry.accepted !== undefined) reportAccepted(entry, modules);
      return new Ballots(modules, entry);
    }
    throw damagedEntry("configuration vote");
  }

  /** Handles vote requests serially. */
  respond(request: VoteRequest): Promise<ConfigVote> {
    return this.#voting.run(() =>
      request.ask === "take" ? this.#take(request) : this.#vote(request),
    );
  }

  /** Stores a decided configuration. */
  async #take(request: TakeRequest): Promise<ConfigVote> {
    const { coordinators, configManager, membership } = this.#modules;
    const { access, layout } = configManager.current;
    const clusterConfig = readClusterConfig(request.document, layout, access);
    await configManager.adopt(clusterConfig);
    const granted = configManager.current.version >= clusterConfig.version;
    // Nodes may use the previous configuration until their leases on it expire. So that the proposer can wait for
    // that, report how long ago this voter last renewed each member's lease, and any coordinator-only node's. The
    // latter is Infinity if none of them can still use it.
    const coordinatorsQuietMs = coordinators.previousLeaseAgeMs;
    return this.#response({
      granted,
      quietMs: membership.propagation.previousLeaseAgesMs(),
      ...(Number.isFinite(coordinatorsQuietMs) && { coordinatorsQuietMs }),
    });
  }

  /** Paxos phases 1 and 2. */
  async #vote(request: BallotRequest): Promise<ConfigVote> {
    const { configManager, resync, store } = this.#modules;
    // `stored()` is `current`, once its pending writes are on disk.
    const { version } = await configManager.stored();
    if (version >= request.version) {
      return this.#response({ granted: false, decided: clusterConfigJson(configManager.current) });
    }
    // This member lacks the previous version, whose voters decide this one. It learns of it from a heartbeat.
    if (version < request.version - 1) return this.#response({ granted: false });
    // The data directory may be an old copy that lacks earlier promises, until peers have had time to report that. If
    // they have reported it, the directory gets a new id. Until that id is stored, a vote would count under the old
    // one.
    if (!resync.hasWaitedForPeers || store.directory.isAwaitingNewId)
      return this.#response({ granted: false });
    const entry = this.#state?.version === request.version ? this.#state : undefined;
    const { ballot } = request;
    if (entry !== undefined && isPreempted(request, entry.promised))
      return this.#response({ granted: false, promised: entry.promised });
    // `upkeep` is the node's own metadata, which may use the disk's reserve.
    if (!store.space.admits("upkeep")) {
      throw new KvError(
        "change-unknown",
        "it has no disk space to store a new cluster configuration; free some space and retry",
      );
    }
    const accepted =
      request.ask === "accept" ? { ballot, document: request.document } : entry?.accepted;
    const next = { version: request.version, promised: ballot, ...(accepted && { accepted }) };
    assert(!entry || !isHigherBallot(entry.promised, ballot), "a promise never falls");
    // A tracked write is one whose loss peers can detect.
    await store.putTracked({ key: BALLOT_KEY, value: encodeMeta(BALLOT_KEY, next) });
    this.#state = next;
    if (accepted !== undefined) reportAccepted(next, this.#modules);
    // As in Paxos, the response carries what had been accepted before this request.
    return this.#response({ granted: true, promised: ballot, accepted: entry?.accepted });
  }

  #response(fields: Omit<ConfigVote, "claims" | "directory" | "version">): ConfigVote {
    const { configManager, store } = this.#modules;
    // `claims` is true if an operator has accepted a data loss, so this directory votes in place of the listed one.
    const { claims, state } = store.directory;
    return {
      directory: state.directoryId,
      claims,
      version: configManager.current.version,
      ...fields,
    };
  }
}

/** A promise needs a ballot above the promised one. An accept may also have that ballot itself. */
function isPreempted({ ask, ballot }: BallotRequest, promised: ConfigBallot): boolean {
  return ask === "promise" ? !isHigherBallot(ballot, promised) : isHigherBallot(promised, ballot);
}

/**
 * With one or two voters, the configuration lease needs no confirmation, because no change can bypass this node. An
 * accepted proposal may become decided and end that exemption, so the lease must know the proposed voters.
 */
function reportAccepted(
  { accepted, version }: AcceptorState,
  { membership }: BallotsModules,
): void {
  const voters =
    fieldsOf(fieldsOf(accepted?.document)?.get("voters")) ?? new Map<string, unknown>();
  membership.configLease.onAccepted(version, new Set(voters.keys()));
}

function parseState(json: unknown): AcceptorState | undefined {
  const fields = fieldsOf(json);
  const [version, promised] = [fields?.get("version"), parseBallot(fields?.get("promised"))];
  if (!Number.isSafeInteger(version) || promised === undefined) return undefined;
  const accepted = parseAccepted(fields?.get("accepted"));
  return { version: Number(version), promised, ...(accepted && { accepted }) };
}
