import { addressText } from "../../../core/address.ts";
import { messageOf } from "../../../core/errors.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { Member } from "../../../core/layout/member.ts";
import { nextToRetire, shouldVote, type VoterChange } from "../../../core/layout/voters.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Membership } from "../membership/membership.ts";
import { Worker } from "../../background/worker.ts";
import type { Resync } from "../resync/resync.ts";
import type { Store } from "../../replica/store/store.ts";
import type { ConfigChanges } from "./config-changes.ts";
import type { ConfigManager } from "./config-manager.ts";

const CHANGE_MS_MAX = 20_000;
const RETRY_MS = 1_000;

interface VoterEnrolmentModules extends BaseModules {
  readonly self: NodeId;
  readonly changes: Pick<ConfigChanges, "enqueue" | "drivesAutomaticChanges">;
  readonly configManager: Pick<ConfigManager, "current" | "isBehind">;
  readonly membership: Pick<Membership, "addressOf" | "nodeInfoOf">;
  /** Whether the member is responding, or is this node. */
  readonly isUp: (member: NodeId) => boolean;
  /** This node's entry in its own `--peers`. */
  readonly ownAddress: string | undefined;
  readonly ownership: { readonly resync: Pick<Resync, "probation"> };
  readonly store: Pick<Store, "directory" | "put">;
}

/**
 * Keeps the voters up to date: the members whose majority decides the next cluster configuration. A vote belongs to a
 * data directory, because a new directory has forgotten the member's Paxos promises.
 *
 * Each member enrols itself (`introduce`) after it has joined, and again whenever it has a new data directory. The
 * member that drives automatic changes does the rest. It records that all members know the first voters (`settle`),
 * removes the votes of leaving members (`retire`), and records members' new addresses. Each run proposes at most one
 * change. The worker is woken when one may be due.
 */
export class VoterEnrolment extends Worker {
  readonly #modules: VoterEnrolmentModules;

  constructor(modules: VoterEnrolmentModules) {
    super(modules, {
      name: "voter-enrolment",
      run: () => this.#change(),
      retryMs: RETRY_MS,
      onError: (error) =>
        modules.telemetry.log.info(
          { why: messageOf(error) },
          "could not update the voters; will retry",
        ),
    });
    this.#modules = modules;
  }

  #nextChange(): VoterChange | undefined {
    const { changes, configManager, isUp, ownAddress, ownership, self, store } = this.#modules;
    const { layout, votedSince, voters } = configManager.current;
    const { directory } = store;
    // Voters are first recorded when the cluster is finalised. A node that is behind may have an outdated
    // configuration. A directory that has lost data must get its new id first.
    if (voters === undefined || configManager.isBehind || directory.isAwaitingNewId)
      return undefined;
    if (ownership.resync.probation.isActive) return undefined;
    // `claims`: an operator has let this directory take over the vote of a lost one, with `--accept-data-loss`.
    const { claims, state } = directory;
    const { directoryId } = state;
    if (shouldVote(layout, self) && voters.get(self) !== directoryId) {
      return {
        kind: "introduce",
        id: self,
        directory: directoryId,
        claims,
        address: undefined,
        ownAddress,
      };
    }
    // Only a node that has dialled an address can vouch for it, so the usual driver cannot record its own.
    if (!changes.drivesAutomaticChanges) return this.#addressChange(layout.fullMembers.slice(0, 1));
    // `votedSince` is the version that introduced voters. It stays set until `settle` records that all members have it.
    if (votedSince !== undefined) return { kind: "settle" };
    const id = nextToRetire(configManager.current, isUp);
    // `layout.transfer` is the rebalance in progress. During it, a leaving voter that is up is not retired here: it
    // keeps its vote until the last stage begins (see `Transfers`).
    const isRetirementDue = id !== undefined && (layout.transfer === undefined || !isUp(id));
    return isRetirementDue ? { kind: "retire", id } : this.#addressChange(layout.members);
  }

  /**
   * Finds a member whose address has changed, and introduces it again with the same directory and the new address. The
   * cluster secret and its directory id prove that it is the same node.
   */
  #addressChange(members: readonly Member[]): VoterChange | undefined {
    const { configManager, membership } = this.#modules;
    const { voters } = configManager.current;
    for (const { id, address: before } of members) {
      const address = membership.addressOf(id);
      const { directoryId: directory, ownAddress } = membership.nodeInfoOf(id) ?? {};
      const isProven = directory !== undefined && voters?.get(id) === directory;
      if (isProven && address !== undefined && addressText(address) !== addressText(before)) {
        // Without `ownAddress`, a directory that it has replaced could connect from the address that it has left.
        return { kind: "introduce", id, directory, address, ownAddress };
      }
    }
    return undefined;
  }

  async #change(): Promise<void> {
    const { changes, clock, self, store } = this.#modules;
    const change = this.#nextChange();
    if (change === undefined) return;
    const { voters } = await changes.enqueue(change, clock.now() + CHANGE_MS_MAX);
    const { directory } = store;
    const isAdmitted = voters?.get(self) === directory.state.directoryId;
    // The directory now has a vote of its own. If it kept its claim, it could replace a later directory.
    if (isAdmitted && directory.claims) await directory.dropClaim((writes) => store.put(...writes));
  }
}
