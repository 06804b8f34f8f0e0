import { latin1, latin1Text } from "../../../core/encoding/bytes.ts";
import type { NodeId } from "../../../core/ids.ts";
import { MISSED_KEYS_MAX } from "../../../core/messages/missed-writes.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import { JobFailure } from "../../background/job-record.ts";
import { Worker } from "../../background/worker.ts";
import { requestPeer, type PeerRequestModules } from "../../cluster/request-peer.ts";
import type { Membership } from "../../cluster/membership/membership.ts";

/** The most keys that are buffered until a member accepts them. Further missed writes are left to anti-entropy. */
const KEYS_MAX = 10_000;
const REPORT_EVERY_MS = 200;
const RESPONSE_MS_MAX = 1_000;

interface MissedWritesModules extends PeerRequestModules {
  readonly membership: Pick<Membership, "isAtLeast">;
}

/**
 * Reports to members which replicas missed writes from this coordinator-only node. The members keep them as hints, so
 * that they survive this node's shutdown.
 */
export class MissedWritesReporter extends Worker {
  readonly #modules: MissedWritesModules;
  readonly #missed = new Map<NodeId, Set<string>>();
  #count = 0;

  constructor(modules: MissedWritesModules) {
    super(modules, {
      name: "missed-writes",
      run: () => this.#report().then(() => (this.#count > 0 ? REPORT_EVERY_MS : Infinity)),
    });
    this.#modules = modules;
  }

  add(replica: NodeId, key: RecordKey): void {
    if (this.#count >= KEYS_MAX) return;
    const keys = this.#missed.get(replica) ?? new Set();
    this.#count += keys.has(latin1Text(key)) ? 0 : 1;
    this.#missed.set(replica, keys.add(latin1Text(key)));
    if (!this.isPending) this.wake(REPORT_EVERY_MS);
  }

  /** Sends the remaining keys. Resolves when a member has them, or none responds. */
  override async close(): Promise<void> {
    await super.close();
    await this.#report();
  }

  async #report(): Promise<void> {
    for (const [replica, keys] of this.#missed) {
      const pending = [...keys];
      for (let from = 0; from < pending.length; from += MISSED_KEYS_MAX) {
        const page = pending.slice(from, from + MISSED_KEYS_MAX);
        if (!(await this.#sendToMember(replica, page)))
          return this.noteFailure(
            new JobFailure(`no member took the writes that ${replica} missed`),
          );
        for (const key of page) keys.delete(key);
        this.#count -= page.length;
      }
      if (keys.size === 0) this.#missed.delete(replica);
    }
  }

  /**
   * Sends the keys to a healthy member other than the replica; `prompt` is the highest liveness level.
   * @returns whether it has accepted them
   */
  async #sendToMember(replica: NodeId, keys: readonly string[]): Promise<boolean> {
    const { clock, clusterConfig, membership } = this.#modules;
    const member = clusterConfig()
      .layout.others(replica)
      .find((id) => membership.isAtLeast(id, "prompt"));
    if (member === undefined) return false;
    const missed = { replica, keys: keys.map((key) => latin1(key) as RecordKey) };
    const requested = {
      peer: member,
      request: { kind: "missed", missed },
      deadline: clock.now() + RESPONSE_MS_MAX,
    } as const;
    return (await requestPeer(requested, this.#modules)).kind === "ok";
  }
}
