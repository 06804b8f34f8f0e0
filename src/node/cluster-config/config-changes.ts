import { Deadline } from "../../coordinator/rounds/deadline.ts";
import { reasonText } from "../../core/response.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { changedConfig } from "../../core/layout/config-change.ts";
import type { ConfigChange } from "../../core/layout/config-change.ts";
import { clusterConfigText } from "../../core/layout/config-json.ts";
import { canSucceed } from "../../core/layout/finalisation.ts";
import { adoptRequest } from "../../core/messages/cluster-config.ts";
import type { ConfigQuery } from "../../core/messages/cluster-config.ts";
import { finalisationBlocker } from "../../core/layout/member-releases.ts";
import { FEATURES } from "../../core/releases/features.ts";
import { isEarlier } from "../../core/releases/release.ts";
import type { MemberReleaseInfo } from "../../core/layout/member-releases.ts";
import { sleep } from "../../ports/clock.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { ConfigClient } from "./config-client.ts";
import type { ConfigManager } from "./config-manager.ts";
import type { MajorityChanges } from "./majority-changes.ts";

/** Changes that wait for the one under way; more are refused. */
const CHANGES_MAX = 16;
/** Longest time for one change. It may have to wait until members that are away have lost the right to act. */
export const CHANGE_MS_MAX = 20_000;
/** How long a change waits for the answer of a member that is only joining. */
const JOINING_MS_MAX = 1_000;
/** A new cluster is final by then, unless one of its members is still to start. */
const NEW_MS_MAX = 5_000;
const LOOK_MS = 50;

type FailureCode = "members-missing" | "change-unknown" | "upgrade-incomplete";

interface DocumentChangesModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly documents: Pick<ConfigManager, "adopt" | "checkMembers" | "current">;
  readonly client: Pick<ConfigClient, "ask">;
  /** Once a majority decides. */
  readonly majority: Pick<MajorityChanges, "change">;
  /** The member is there and may drive a change. */
  readonly isResponding: (member: NodeId) => boolean;
  /** What each member runs, this one included. */
  readonly programs: () => readonly MemberReleaseInfo[];
}

/**
 * Changes the buckets and the members, one change after the other. Once the cluster is final at release 0.3.0 a majority
 * decides ({@link MajorityChanges}). Before that, one member puts all changes in order and makes them one at a time. Each
 * change begins with the documents of all other members and ends when all have stored the new one. So no two
 * documents of one version are ever acknowledged, even if members are killed in between or lose a disk. A member
 * that is only joining, or has just left, is told of the change, which does not depend on its answer.
 */
export class ConfigChanges {
  readonly #modules: DocumentChangesModules;
  #last: Promise<unknown> = Promise.resolve();
  #waiting = 0;

  constructor(modules: DocumentChangesModules) {
    this.#modules = modules;
  }

  /**
   * May be called on any member.
   * @returns the document after the change, which every member has stored.
   * @throws KvError what `changedConfig` throws; `members-missing`; `change-unknown`; `overloaded`;
   * `starting-or-draining`; `upgrade-incomplete`
   */
  async change(change: ConfigChange, timeoutMs: number = CHANGE_MS_MAX): Promise<ClusterConfig> {
    const { clock } = this.#modules;
    const until = clock.now() + Math.min(timeoutMs, NEW_MS_MAX);
    for (;;) {
      try {
        return await this.#change(change, timeoutMs);
      } catch (error) {
        const isSoonPossible = this.#isNew && clock.now() < until;
        if (!isSoonPossible || !hasCode(error, "members-missing", "upgrade-incomplete"))
          throw error;
      }
      await sleep(clock, LOOK_MS);
    }
  }

  /** No earlier release has used this cluster, which becomes final by itself as soon as its members have met. */
  get #isNew(): boolean {
    const { documents, programs } = this.#modules;
    const mayBeNew = ({ release, since }: MemberReleaseInfo): boolean =>
      release === undefined || since === 0;
    return documents.current.finality === undefined && programs().every(mayBeNew);
  }

  async #change(change: ConfigChange, timeoutMs: number): Promise<ClusterConfig> {
    const { client, clock, documents, self } = this.#modules;
    const first = documents.current.voters === undefined ? this.#sequencer : self;
    // Asked here as well, because a sequencer of an earlier release does not know this change.
    this.#checkPrograms(change, "upgrade-incomplete");
    const grantedMs = Math.min(timeoutMs, CHANGE_MS_MAX);
    const deadline = clock.now() + grantedMs;
    if (first === self) return this.#inTime(this.inOrder(change, deadline), grantedMs);
    const question = { ask: "change", change } as const;
    const answer = await client.ask(first, question, deadline);
    if (answer.kind === "ok") {
      await this.#adopt(answer.value, "change-unknown");
      return answer.value;
    }
    const why = `${first}, which orders configuration changes, ${reasonText(answer.reason)}`;
    throw new KvError(answer.kind === "refused" ? "members-missing" : "change-unknown", why);
  }

  /** A disk that hangs keeps the change waiting, but not whoever asked for it. */
  async #inTime(change: Promise<ClusterConfig>, timeoutMs: number): Promise<ClusterConfig> {
    const deadline = new Deadline(this.#modules.clock, timeoutMs);
    try {
      const changed = await deadline.race(change, "change");
      if (changed !== "deadline") return changed;
      throw new KvError(
        "change-unknown",
        "the configuration change timed out; it may still take effect",
      );
    } finally {
      deadline.cancel();
    }
  }

  /**
   * This member makes the changes that nobody asks for. Where a majority decides, another one does it while the first is
   * away, and two at a time do no harm.
   */
  get isSequencer(): boolean {
    const { documents, isResponding, self } = this.#modules;
    const { layout, voters } = documents.current;
    if (voters === undefined) return this.#sequencer === self;
    const to = layout.transfer?.to ?? layout.fullMembers;
    const staying = layout.fullMembers.filter(({ id }) => to.some((member) => member.id === id));
    return staying.find(({ id }) => id === self || isResponding(id))?.id === self;
  }

  /** Makes the change after those that wait already. Only for the member that puts changes in order. */
  inOrder(change: ConfigChange, deadline: Instant): Promise<ClusterConfig> {
    if (this.#waiting >= CHANGES_MAX) {
      const detail = `${this.#waiting} configuration changes are already queued; retry later`;
      return Promise.reject(new KvError("overloaded", detail));
    }
    this.#waiting += 1;
    const done = this.#last
      .then(() => this.#make(change, deadline))
      .finally(() => {
        this.#waiting -= 1;
      });
    this.#last = done.catch(() => {});
    return done;
  }

  async #make(asked: ConfigChange, deadline: Instant): Promise<ClusterConfig> {
    const { documents, majority } = this.#modules;
    documents.checkMembers();
    if (documents.current.voters !== undefined) return majority.change(asked, deadline);
    const change = this.#withVoters(asked);
    // The change before this one may have made another member the one that puts changes in order.
    if (!this.isSequencer) {
      const detail = `${this.#sequencer} now orders configuration changes, not ${this.#modules.self}; retry the change`;
      throw new KvError("members-missing", detail);
    }
    const told = await this.#readFromOthers({ ask: "tell", toTake: true }, deadline);
    throwIfFailed(told, "members-missing");
    const known = [...told.values()].flatMap((answer) =>
      answer.kind === "ok" ? [answer.value] : [],
    );
    const newest = known.reduce((a, b) => (isNewer(b, a) ? b : a), documents.current);
    // This node lost its disk, or was away. Other members may have to be asked, and by another member.
    const isLater = newest.layout.epoch.number > documents.current.layout.epoch.number;
    if (isLater || newest.voters !== undefined) {
      await this.#adopt(newest, "members-missing");
      return this.#make(change, deadline);
    }
    const rivals = [documents.current, ...known].filter((it) => it.version === newest.version);
    this.#checkPrograms(change, "upgrade-incomplete");
    const changed = changedConfig(newest, change);
    const isSplit = changed === newest && rivals.some((rival) => !isSame(rival, newest));
    // Members hold different documents of this version, none of them acknowledged. The next version replaces them.
    const next = isSplit ? { ...newest, version: newest.version + 1 } : changed;
    await this.#adopt(next, "change-unknown");
    // A member that has gone back meanwhile would take the document without what makes it final.
    this.#checkPrograms(change, "change-unknown");
    const taken = await this.#readFromOthers(adoptRequest(next), deadline, newest);
    const text = clusterConfigText(next);
    const confirmed = new Map([...taken].map(([member, answer]) => [member, of(text, answer)]));
    throwIfFailed(confirmed, "change-unknown");
    return next;
  }

  /** A cluster that becomes final at a release with this feature is changed by a majority from then on. */
  #withVoters(change: ConfigChange): ConfigChange {
    const isDecided =
      change.kind === "finalise" && !isEarlier(change.release, FEATURES["majority-decides"].since);
    if (!isDecided) return change;
    const directories = this.#modules
      .programs()
      .flatMap(({ id, directoryId }) => (directoryId === undefined ? [] : [[id, directoryId]]));
    return { ...change, voters: Object.fromEntries(directories) };
  }

  #checkPrograms(change: ConfigChange, code: FailureCode): void {
    if (change.kind !== "finalise") return;
    const { documents, programs } = this.#modules;
    const obstacle = finalisationBlocker(change.release, documents.current, programs());
    if (obstacle !== undefined) throw new KvError(code, obstacle);
  }

  async #adopt(document: ClusterConfig, code: FailureCode): Promise<void> {
    try {
      await this.#modules.documents.adopt(document);
    } catch (error) {
      throw new KvError(
        code,
        "this member could not store the cluster configuration",
        {},
        { cause: error },
      );
    }
  }

  /** @returns the answers of all members whose answer is needed, and the documents that the others sent in time. */
  async #readFromOthers(
    question: ConfigQuery,
    deadline: Instant,
    { layout }: ClusterConfig = this.#modules.documents.current,
  ): Promise<ReadonlyMap<NodeId, ReplicaResponse<ClusterConfig>>> {
    const { client, clock, self } = this.#modules;
    const soon = Math.min(deadline, clock.now() + JOINING_MS_MAX);
    const answers = layout.others(self).map(async (member) => {
      const isNeeded = layout.isFullMember(member);
      const until = isNeeded ? deadline : soon;
      const answer = await client.ask(member, question, until).catch(failedResponse);
      return isNeeded || answer.kind === "ok" ? ([[member, answer]] as const) : [];
    });
    return new Map((await Promise.all(answers)).flat());
  }

  get #sequencer(): NodeId {
    return this.#modules.documents.current.layout.sequencer;
  }
}

/** A member that says that it could not store the document counts like one that did not answer. */
function failedResponse(error: unknown): ReplicaResponse<ClusterConfig> {
  if (error instanceof KvError) return { kind: "unknown", reason: "storage-error" };
  throw error;
}

/** A member that has another document of this version has not taken this one. */
function of(next: string, answer: ReplicaResponse<ClusterConfig>): ReplicaResponse<ClusterConfig> {
  const isTaken = answer.kind !== "ok" || clusterConfigText(answer.value) === next;
  return isTaken ? answer : { kind: "unknown", reason: "damaged-answer" };
}

/**
 * Among documents of one version the one that is final at the latest release comes first: its members may have stored
 * what earlier releases cannot read.
 */
function isNewer(a: ClusterConfig, b: ClusterConfig): boolean {
  if (a.version !== b.version) return a.version > b.version;
  return !canSucceed(b, a);
}

function isSame(a: ClusterConfig, b: ClusterConfig): boolean {
  return a === b || clusterConfigText(a) === clusterConfigText(b);
}

function throwIfFailed(
  answers: ReadonlyMap<NodeId, ReplicaResponse<ClusterConfig>>,
  code: FailureCode,
): void {
  const failed = [...answers].flatMap(([member, answer]) =>
    answer.kind === "ok" ? [] : [`${member} ${reasonText(answer.reason)}`],
  );
  if (failed.length > 0) throw new KvError(code, failed.join(", "));
}
