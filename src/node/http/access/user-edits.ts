import type { StoredUsers } from "../../../core/access/stored-users.ts";
import { isSameUser } from "../../../core/access/user-changes.ts";
import type { User, Users } from "../../../core/access/users.ts";
import { hasCode, KvError } from "../../../core/errors.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { sleep, type Instant } from "../../../ports/clock.ts";
import type { ServedNode } from "../../../ports/served-node.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";

/** As for any change of the configuration, which may have to wait for the leases of unreachable nodes. */
const EDIT_MS_MAX = 20_000;
const WAITING_MAX = 1_024;
/** Each edit is checked against all users, which blocks the event loop. */
const MERGED_MAX = 32;
/** Beyond this many names, the record of changes starts again. */
const REMEMBERED_MAX = 20_000;
/** After another node's change has won. A coordinator-only node learns of it only with a heartbeat. */
const RETRY_MS = 25;

export interface UserEdit {
  readonly name: string;
  /** undefined removes the user. */
  readonly user: User | undefined;
  /** The revision of the users at which the caller has read this one. */
  readonly revision: number;
  /** Called just before the change is proposed. @throws KvError if it must not lead to these users */
  readonly check: (users: Users) => void;
}

interface Waiting extends UserEdit, PromiseWithResolvers<ClusterConfig> {
  readonly until: Instant;
}

interface UserEditsModules {
  readonly node: Pick<ServedNode, "change" | "clock">;
  readonly current: () => StoredUsers;
  readonly telemetry: Pick<Telemetry, "metrics">;
}

/**
 * Changes single users. Edits that wait together become one replacement of all users, so concurrent callers neither
 * conflict nor pay for one configuration change each.
 *
 * Invariant: an edit applies only if its user has not changed since the edit's revision. Equal content would not prove
 * that. Suppose that the request to add a user waits in a frozen node, its retry succeeds elsewhere, and the user is then
 * removed. The first request finds no user, as its caller did, and would bring the revoked token back. So the node
 * records at which revision each name last changed. Where it has not seen every revision, it refuses the edit, and the
 * caller reads again.
 */
export class UserEdits {
  readonly #modules: UserEditsModules;
  readonly #waiting: Waiting[] = [];
  #isRunning = false;
  /** Has every name that changed after `#recordedSince`, up to `#revision`. */
  readonly #changedAt = new Map<string, number>();
  #recordedSince = 0;
  #revision = 0;

  constructor(modules: UserEditsModules) {
    this.#modules = modules;
  }

  /** @param names the users that differ from those of the last call; undefined if that is unknown */
  record(revision: number, names: readonly string[] | undefined): void {
    if (revision === this.#revision) return;
    const isNext = revision === this.#revision + 1 && this.#changedAt.size < REMEMBERED_MAX;
    if (isNext && names !== undefined) {
      for (const name of names) this.#changedAt.set(name, revision);
    } else {
      this.#changedAt.clear();
      this.#recordedSince = revision;
    }
    this.#revision = revision;
  }

  /**
   * @returns the configuration with the edit, once it applies on every node
   * @throws KvError `users-changed`, `overloaded`, what `check` throws, and as any change of the configuration
   */
  async apply(edit: UserEdit, timeoutMs: number = EDIT_MS_MAX): Promise<ClusterConfig> {
    if (this.#waiting.length >= WAITING_MAX)
      throw this.#overloaded(`${WAITING_MAX} changes of users are already queued`);
    const until = this.#modules.node.clock.now() + Math.min(timeoutMs, EDIT_MS_MAX);
    const waiting = { ...edit, ...Promise.withResolvers<ClusterConfig>(), until };
    this.#waiting.push(waiting);
    if (!this.#isRunning) void this.#run();
    return waiting.promise;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting.length > 0) await this.#propose(this.#waiting.splice(0, MERGED_MAX));
    this.#isRunning = false;
  }

  /** Settles each edit, or queues it again. */
  async #propose(edits: readonly Waiting[]): Promise<void> {
    const { current, node } = this.#modules;
    const { revision, users: before } = current();
    let users = before;
    const merged: Waiting[] = [];
    for (const edit of edits) {
      // The earlier edit of this user may yet fail, so this one is judged after it.
      if (merged.some(({ name }) => name === edit.name)) {
        this.#waiting.push(edit);
        continue;
      }
      try {
        users = this.#edited({ revision, users }, edit);
        merged.push(edit);
      } catch (error) {
        edit.reject(error);
      }
    }
    if (merged.length === 0) return;
    const timeoutMs = Math.max(...merged.map(({ until }) => until)) - node.clock.now();
    try {
      // Also if nothing differs: an earlier attempt may be stored, but not yet apply on every node.
      const changed = await node.change({ kind: "users", revision, users }, timeoutMs);
      for (const edit of merged) edit.resolve(changed);
    } catch (error) {
      if (!hasCode(error, "users-changed")) return merged.forEach((edit) => edit.reject(error));
      this.#waiting.unshift(...merged);
      await sleep(node.clock, RETRY_MS);
    }
  }

  #edited({ revision, users }: StoredUsers, edit: Waiting): Users {
    const { name, user, until } = edit;
    if (this.#modules.node.clock.now() >= until)
      throw this.#overloaded("the request timed out behind other changes of users");
    const edited = new Map(users);
    if (user === undefined) edited.delete(name);
    else edited.set(name, user);
    const isUnchanged =
      edit.revision <= revision &&
      edit.revision >= Math.max(this.#recordedSince, this.#changedAt.get(name) ?? 0);
    if (!isUnchanged && !isSameUser(users.get(name), user)) {
      const detail = `the user '${name}' may have changed since revision ${edit.revision}; read it again`;
      throw new KvError("users-changed", detail);
    }
    edit.check(edited);
    return edited;
  }

  #overloaded(why: string): KvError {
    this.#modules.telemetry.metrics.refused.with("userEditsMax").add();
    return new KvError("overloaded", `${why}; retry later`);
  }
}
