import { KvError } from "../../core/errors.ts";
import type { Outcome } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { canSucceed } from "../../core/layout/finalisation.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Membership } from "../membership/membership.ts";
import type { CurrentConfig } from "../store/current-config.ts";
import type { Store } from "../store/store.ts";
import { clusterConfigWrite } from "../store/stored-config.ts";
import type { ConfigClient } from "./config-client.ts";

/** How long an operation waits for a newer document that this node has heard of. */
const CATCH_UP_MS_MAX = 2_000;
const RETRY_AFTER_MS = 1_000;
const OUTDATED =
  "this node's --peers lists none of the current members; restart it with the current members in --peers";

interface ConfigManagerModules {
  readonly self: NodeId;
  /** Whether this node serves anybody by the document. */
  readonly hasPart: (document: ClusterConfig) => boolean;
  readonly clock: Clock;
  readonly telemetry: Telemetry;
  readonly client: Pick<ConfigClient, "ask">;
  readonly current: CurrentConfig;
  readonly membership: Pick<Membership, "follow" | "introductionOf" | "isRemoved">;
  readonly store: Pick<Store, "hadConfig" | "putDocument">;
}

/**
 * The cluster document that this node goes by. A newer one counts only once it is on this node's disk. As soon as
 * the node hears of a newer one, it coordinates nothing until it has it.
 *
 * A node that found no document on its disk, or a salvaged one, may have lost changes that it had confirmed. It
 * then has to hear from one member that knows the newest document, because every acknowledged change is on every
 * member's disk.
 */
export class ConfigManager {
  readonly #modules: ConfigManagerModules;
  /** Peers that have not said yet whether they know the newest document. Empty: this node knows it. */
  readonly #awaited: Set<NodeId>;
  /** A node outside this node's peer list has a later layout, so this node's list is out of date. */
  #isOutdated = false;
  /** Another member has the same version. Any later change that was acknowledged would be on the disks of both. */
  #isShared = false;
  /** What each peer has said last. */
  readonly #heard = new Map<NodeId, number>();
  #newestHeard = 0;
  #isMember = true;
  #fetching = false;
  #storing: Promise<void> = Promise.resolve();
  readonly #waiting = new Set<() => void>();
  /** The directories of peers that have shown a document of another cluster. */
  readonly #strange = new Map<NodeId, string>();
  readonly #onChange: (() => void)[] = [];

  constructor(modules: ConfigManagerModules) {
    this.#modules = modules;
    const { current, self, store } = modules;
    this.#awaited = new Set(store.hadConfig ? [] : current.get().layout.others(self));
  }

  /** Calls back whenever a newer document has become the current one, or the current one turns out to be the newest. */
  watch(onChange: () => void): void {
    this.#onChange.push(onChange);
  }

  get current(): ClusterConfig {
    return this.#modules.current.get();
  }

  /** False: this node has yet to learn which document its cluster goes by. */
  get isInformed(): boolean {
    return this.#awaited.size === 0 && !this.#isOutdated;
  }

  /** For heartbeats; 0 while this node does not know whether it has the newest. */
  get announced(): number {
    return this.isInformed ? this.current.version : 0;
  }

  get isBehind(): boolean {
    return !this.isInformed || this.#hasHeardOfNewer || !this.isMember;
  }

  /** It has heard of a newer document that it does not have yet. */
  get isMissingNewest(): boolean {
    return this.isInformed && this.#hasHeardOfNewer && this.isMember;
  }

  get #hasHeardOfNewer(): boolean {
    return this.#newestHeard > this.current.version;
  }

  /** False: it has left the cluster, and knows nothing of what came after. */
  get isMember(): boolean {
    return this.#isMember && !this.#modules.membership.isRemoved;
  }

  /** The node serves nobody until it hears from a member that it knows: it would not find what others have written. */
  onLaterEpoch(): void {
    if (this.#isOutdated || this.#isShared || !this.isMember) return;
    this.#isOutdated = true;
    this.#modules.telemetry.log.error(
      {},
      "the cluster membership has changed: restart this node with the current members in --peers",
    );
  }

  /** @throws KvError `starting-or-draining`: this node knows none of the present members, and must not go on alone. */
  checkMembers(): void {
    if (this.#isOutdated) {
      throw new KvError("starting-or-draining", OUTDATED, { reason: "peers-outdated" });
    }
  }

  /** A peer has said which version it has. */
  onHeard(peer: NodeId, version: number): void {
    this.#heard.set(peer, version);
    // A change that nobody has any more, because its only disk was lost, was never acknowledged.
    this.#newestHeard = Math.max(...this.#heard.values());
    this.#notifyWaiters();
    if (version === this.current.version) this.#share();
    if (version > this.current.version) {
      void this.#catchUp(peer);
    } else if (this.#awaited.size > 0) {
      // One member that knows the newest document is enough. If no member knows, there has never been a change.
      if (version > 0) this.#awaited.clear();
      else this.#awaited.delete(peer);
      if (this.#awaited.size === 0) this.#learned();
    }
  }

  /** The document, once all pending ones are on the disk: the caller may make the next one from it. */
  async stored(): Promise<ClusterConfig> {
    await this.#storing;
    return this.current;
  }

  /** Resolves when the document, or a newer one, is on the disk and counts. */
  adopt(document: ClusterConfig): Promise<void> {
    const stored = this.#storing.then(() => this.#store(document));
    this.#storing = stored.catch(() => {});
    return stored;
  }

  /**
   * @returns undefined when there is nothing to wait for.
   * @throws KvError `starting-or-draining` with this outcome when the newest document has not come after a while,
   * or by `until`
   */
  caughtUp(outcome: Outcome, until: Instant): Promise<void> | undefined {
    if (!this.isBehind) return undefined;
    if (!this.isMember) {
      const detail = "this node has left the cluster; try another node";
      return Promise.reject(
        new KvError("starting-or-draining", detail, { reason: "left-cluster", outcome }),
      );
    }
    const { clock } = this.#modules;
    return new Promise((resolve, reject) => {
      const end = (): void => {
        late.cancel();
        resolve();
      };
      this.#waiting.add(end);
      const late = clock.after(Math.min(CATCH_UP_MS_MAX, until - clock.now()), () => {
        this.#waiting.delete(end);
        const from = this.#awaited.size > 0 ? [...this.#awaited].join(", ") : "another member";
        const detail = this.#isOutdated
          ? OUTDATED
          : `this node has not received the current cluster configuration from ${from} yet; retry, or try another node`;
        const reason = this.#isOutdated ? "peers-outdated" : "config-stale";
        const data = { reason, outcome, retryAfterMs: RETRY_AFTER_MS } as const;
        reject(new KvError("starting-or-draining", detail, data));
      });
    });
  }

  async #store(document: ClusterConfig): Promise<void> {
    if (document.version <= this.current.version) return;
    if (!canSucceed(document, this.current)) {
      throw new KvError(
        "change-unknown",
        "this member belongs to a different cluster, which is already finalised",
      );
    }
    await this.#modules.store.putDocument(clusterConfigWrite(document), document);
    this.#modules.current.set(document);
    this.#isMember = this.#modules.hasPart(document);
    this.#awaited.clear();
    this.#isShared = false;
    const { version, layout } = document;
    const about = {
      version,
      epoch: layout.epoch.number,
      stage: layout.transfer?.stage,
      final: document.finality?.release,
    };
    this.#modules.telemetry.log.info(about, "the cluster configuration has changed");
    for (const onChange of this.#onChange) onChange();
    this.#notifyWaiters();
  }

  #share(): void {
    this.#isShared = true;
    if (!this.#isOutdated) return;
    this.#isOutdated = false;
    this.#notifyWaiters();
  }

  /** This node has the newest document. It is stored so that a later start finds it. */
  #learned(): void {
    this.#storing = this.#storing
      .then(() => this.#modules.store.putDocument(clusterConfigWrite(this.current), this.current))
      .catch((error: unknown) => this.#notStored(error));
    for (const onChange of this.#onChange) onChange();
    this.#notifyWaiters();
  }

  /** Fetches one document at a time. If there is a newer one by then, the next heartbeat tells of it. */
  async #catchUp(peer: NodeId): Promise<void> {
    if (this.#fetching) return;
    this.#fetching = true;
    try {
      const { client, clock } = this.#modules;
      const answer = await client.ask(peer, { ask: "tell" }, clock.now() + CATCH_UP_MS_MAX);
      if (answer.kind !== "ok") return;
      if (answer.value.version > this.current.version && !canSucceed(answer.value, this.current)) {
        this.#disown(peer);
        return;
      }
      // A joining node may hear, from another one, of a document that does not list it yet. It has not left.
      const isNew = this.#awaited.size > 0 && !this.#modules.hasPart(answer.value);
      if (!isNew) await this.adopt(answer.value);
    } catch (error) {
      this.#notStored(error);
    } finally {
      this.#fetching = false;
    }
  }

  /** What the peer says counts no more: this node would wait for ever for a document that it does not take. */
  #disown(peer: NodeId): void {
    this.#heard.delete(peer);
    this.#newestHeard = Math.max(0, ...this.#heard.values());
    const { membership } = this.#modules;
    const directoryId = membership.introductionOf(peer)?.directoryId;
    if (directoryId !== undefined) this.#strange.set(peer, directoryId);
    membership.follow();
    this.#notifyWaiters();
  }

  /** The peer's directory that is of another cluster. With another directory it may be a member again. */
  strangeIdOf(peer: NodeId): string | undefined {
    return this.#strange.get(peer);
  }

  #notStored(error: unknown): void {
    this.#modules.telemetry.log.warn({ err: error }, "could not store the cluster configuration");
  }

  #notifyWaiters(): void {
    if (this.isBehind) return;
    for (const end of this.#waiting) end();
    this.#waiting.clear();
  }
}
