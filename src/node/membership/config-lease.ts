import { KvError } from "../../core/errors.ts";
import type { Outcome } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isVoter, votesNeeded } from "../../core/layout/voters.ts";
import type { Voter } from "../../core/layout/voters.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { KnownMember, Moment } from "./known-member.ts";

/**
 * For how long a majority's word holds that there is no newer cluster document. Dozens of heartbeats fit into it, so that a
 * busy machine does not lose its right.
 */
const RIGHT_MS = 8_000;
/**
 * After this time nobody acts by a document that a majority has replaced: the right that it gave last has ended, even by
 * a clock that is a fifth slower than this node's.
 */
export const LEASE_EXPIRY_MS = 10_000;
/** How long an operation waits for the right to act. */
const WAIT_MS_MAX = 2_000;
const RETRY_AFTER_MS = 1_000;
/** So many voters are all needed for every change. */
const ALL_VOTERS_MAX = 2;

interface ConfigLeaseModules {
  readonly self: NodeId;
  readonly clock: Clock;
  /** By what this node votes. */
  readonly voter: () => Voter;
  readonly document: () => ClusterConfig;
  readonly isConnected: (member: NodeId) => boolean;
  /** All members but this node. */
  readonly members: ReadonlyMap<NodeId, KnownMember>;
}

/**
 * Whether this node may coordinate by its cluster document. A majority of the voters can decide another one while this
 * node is cut off. So the right to act ends unless a majority has confirmed a moment ago that it knows no newer document,
 * and whoever changes the cluster waits until the right of all who did not hear of it has ended.
 */
export class ConfigLease {
  readonly #modules: ConfigLeaseModules;
  /** Up to when the right lasts, by both clocks: one stands still while a machine is suspended, the other can be set. */
  #until: Moment = { at: 0, wallMs: 0 };
  /** Since when this node has gone by its present document. */
  #since: Instant;
  /** Others may go by a document of this version, and change it without this node, which has accepted it. */
  #dispensedBy = 0;
  readonly #waiting = new Set<() => void>();

  constructor(modules: ConfigLeaseModules) {
    this.#modules = modules;
    this.#since = modules.clock.now();
    this.renew();
  }

  get holds(): boolean {
    const { clock } = this.#modules;
    return clock.now() < this.#until.at && clock.wallMs() < this.#until.wallMs;
  }

  /**
   * @returns undefined if this node may act.
   * @throws KvError `starting-or-draining` with this outcome if it still may not after a while, or by `until`
   */
  held(outcome: Outcome, until: Instant): Promise<void> | undefined {
    if (this.holds) return undefined;
    const { clock } = this.#modules;
    // Without a majority there is nothing to wait for, and the client had better ask another node at once.
    if (!this.#reachesMajority) return Promise.reject(refusal(outcome));
    return new Promise((resolve, reject) => {
      const end = (): void => {
        late.cancel();
        resolve();
      };
      this.#waiting.add(end);
      const late = clock.after(Math.min(WAIT_MS_MAX, until - clock.now()), () => {
        this.#waiting.delete(end);
        reject(refusal(outcome));
      });
    });
  }

  get #reachesMajority(): boolean {
    const { document, isConnected, self, voter } = this.#modules;
    const { voters = new Map<NodeId, string>() } = document();
    const others = [...voters.keys()].filter((id) => id !== self && isConnected(id));
    const own = isVoter(document(), self, voter()) ? 1 : 0;
    return others.length + own >= votesNeeded(voters, this.#lost(voters));
  }

  /** Called when this node goes by another document. */
  onConfig(): void {
    const { clock, members } = this.#modules;
    this.#since = clock.now();
    for (const member of members.values())
      member.toldFormerAt = member.toldAt ?? member.toldFormerAt;
    this.renew();
  }

  /** Called before this node says that it has accepted the document, and at a start if it had. */
  onAccepted(version: number, voters: ReadonlySet<string>): void {
    const isNeeded = voters.size <= ALL_VOTERS_MAX && voters.has(this.#modules.self);
    this.#dispensedBy = isNeeded ? 0 : version;
    this.renew();
  }

  /** Called when a member has answered, or may have. */
  renew(): void {
    this.#until = this.#granted();
    if (!this.holds) return;
    for (const end of this.#waiting) end();
    this.#waiting.clear();
  }

  #granted(): Moment {
    const { clock, document, self, voter } = this.#modules;
    const { version, voters } = document();
    if (voters === undefined) return FOR_EVER;
    const isVoting = isVoter(document(), self, voter());
    if (isVoting && voters.size <= ALL_VOTERS_MAX && this.#dispensedBy <= version) return FOR_EVER;
    const needed = votesNeeded(voters, this.#lost(voters)) - (isVoting ? 1 : 0);
    const confirmed = this.#others(voters)
      .flatMap((member) => member.confirmed ?? [])
      .toSorted((a, b) => b.at - a.at)
      .slice(0, needed);
    const oldest = confirmed.at(-1) ?? { at: clock.now(), wallMs: clock.wallMs() };
    if (confirmed.length < needed) return { at: 0, wallMs: 0 };
    const wallMs = Math.min(oldest.wallMs, ...confirmed.map((moment) => moment.wallMs));
    return { at: oldest.at + RIGHT_MS, wallMs: wallMs + RIGHT_MS };
  }

  /**
   * Whether nobody acts by an earlier document any more, those included that have not heard of the present one: a
   * majority of the voters has had it for long enough.
   */
  get hasLapsedElsewhere(): boolean {
    const { clock, document, self, voter } = this.#modules;
    const { version, votedSince, voters } = document();
    if (voters === undefined || version === votedSince) return false;
    const before = clock.now() - LEASE_EXPIRY_MS;
    const isOwn = isVoter(document(), self, voter()) && this.#since <= before;
    const others = this.#others(voters).filter(
      ({ answer, hasSince }) => (answer?.documentVersion ?? 0) >= version && hasSince <= before,
    );
    return others.length + (isOwn ? 1 : 0) >= votesNeeded(voters, this.#lost(voters));
  }

  /** Voters that have the directory of their vote, this node left out. */
  #others(voters: ReadonlyMap<NodeId, string>): readonly KnownMember[] {
    const { document, members } = this.#modules;
    return [...voters.keys()].flatMap((id) => {
      const member = members.get(id);
      const said = member && voterOf(member);
      return member !== undefined && said && isVoter(document(), id, said) ? [member] : [];
    });
  }

  /** Voters that say that they have another directory now. */
  #lost(voters: ReadonlyMap<NodeId, string>): number {
    const { members, self, voter } = this.#modules;
    return [...voters].filter(([id, directory]) => {
      const member = members.get(id);
      const said = id === self ? voter() : member && voterOf(member);
      return said?.directory !== undefined && said.directory !== directory && !said.claims;
    }).length;
  }
}

function refusal(outcome: Outcome): KvError {
  const detail = `no contact with a majority of members in the last ${RIGHT_MS / 1_000} s; try another node`;
  return new KvError("starting-or-draining", detail, {
    reason: "no-majority",
    outcome,
    retryAfterMs: RETRY_AFTER_MS,
  });
}

/** @returns undefined before the member has said anything */
function voterOf({ answer }: KnownMember): Voter | undefined {
  return answer && { directory: answer.directory.directoryId, claims: answer.claims === true };
}

const FOR_EVER: Moment = { at: Infinity, wallMs: Infinity };
