import type { ClusterSecret } from "../../../core/access/cluster-secret.ts";
import { isMonitoringUser } from "../../../core/access/permissions.ts";
import type { StoredUsers } from "../../../core/access/stored-users.ts";
import { ANYBODY, type User, type Users } from "../../../core/access/users.ts";
import { KvError } from "../../../core/errors.ts";
import type { Logger, Telemetry } from "../../../ports/telemetry.ts";
import type { ServedNode } from "../../../ports/served-node.ts";
import type { RequestHead } from "../request/request-head.ts";
import type { AccessGate } from "./access-gate.ts";
import { UserEdits } from "./user-edits.ts";
import { UserIndex, type Authenticator, type CertificatePolicy } from "./user-index.ts";

/** Routes whose GET returns no keys, values or users, and which operators need most when the majority is gone. */
const STATUS_TARGET =
  /^\/(?:metrics|v1\/(?:cluster|nodes|members|buckets|plan|usage|repair|compaction|mirrors|debug\/state))(?:\?|$)/;
/** These routes exist only under `kv dev`. They end the faults that keep the majority away. */
const DEV_TARGET = /^\/v1\/dev(?:-network(?:\?|$)|\/)/;
/** How long a request waits for the configuration lease. */
const WAIT_MS_MAX = 2_000;
const STATUS_WAIT_MS_MAX = 250;
const RETRY_AFTER_MS = 1_000;

interface ClusterUsersModules extends CertificatePolicy {
  readonly node: Pick<
    ServedNode,
    | "canCoordinate"
    | "change"
    | "clock"
    | "clusterConfig"
    | "configConfirmed"
    | "cutOff"
    | "hasClusterConfig"
    | "watchConfig"
  >;
  readonly gate?: Pick<AccessGate, "lacksUsers">;
  readonly secret: ClusterSecret;
  readonly telemetry: Telemetry;
  /** undefined if this process writes no audit lines for the cluster's users. */
  readonly log: Logger | undefined;
}

/**
 * Authenticates requests against the users in the cluster configuration. Until there are any, it uses the initial users,
 * and without those every client is `ANYBODY`.
 *
 * Invariant: a token is accepted, or rejected as unknown, only under the configuration lease. A change returns once no
 * lease on an earlier configuration is left. So from then on no node accepts a removed token or rejects a new one, even
 * if it was down or is partitioned. Without the lease the response is 503, and the client tries another node.
 *
 * The exception: the operators and monitoring users that the node stored last may read its status, and under `kv dev` those
 * operators may inject and end faults. Initial users may not, because a node with an empty disk cannot tell a new cluster
 * from one that has long since removed them.
 */
export class ClusterUsers implements Authenticator {
  readonly edits: UserEdits;
  readonly #modules: ClusterUsersModules;
  readonly #initial: UserIndex | undefined;
  #stored: UserIndex | undefined;

  constructor(initial: Users | undefined, modules: ClusterUsersModules) {
    this.#modules = modules;
    this.edits = new UserEdits({ ...modules, current: () => this.current });
    this.#initial =
      initial && new UserIndex(initial, { ...modules, origin: "--initial-users", log: undefined });
    this.#load();
    modules.node.watchConfig(() => this.#load());
  }

  /** Includes initial users that are not stored yet, so that a change in a cluster's first second keeps them. */
  get current(): StoredUsers {
    const revision = this.#modules.node.clusterConfig.access?.revision ?? 0;
    return { revision, users: (this.#stored ?? this.#initial)?.all ?? new Map() };
  }

  /** The fingerprint of the users; undefined if there are none. */
  get mark(): string | undefined {
    return this.#index?.mark;
  }

  /** Without a secret, the peer port would bypass the users. */
  get hasSecret(): boolean {
    return !this.#modules.secret.accepted.includes(undefined);
  }

  /** Waits briefly for the lease, and leaves the refusal to `userOf`. @returns undefined if there is no need to wait */
  confirmed(request: RequestHead): Promise<void> | undefined {
    const { node } = this.#modules;
    if (this.#index === undefined || node.canCoordinate) return undefined;
    return node
      .configConfirmed(needsNoLease(request) ? STATUS_WAIT_MS_MAX : WAIT_MS_MAX)
      .catch(() => {});
  }

  /** @throws KvError `unauthenticated`, `starting-or-draining` */
  userOf(request: RequestHead): User {
    const index = this.#index;
    if (index === undefined) return ANYBODY;
    if (this.#modules.node.canCoordinate) return index.userOf(request);
    try {
      const user = needsNoLease(request) ? this.#stored?.userOf(request) : undefined;
      if (user !== undefined && (user.role === "operator" || isMonitoringUser(user))) return user;
    } catch (error) {
      // The token may be newer than this node's configuration.
      if (!(error instanceof KvError)) throw error;
    }
    throw this.#unconfirmedError();
  }

  isCurrent(user: User): boolean {
    const index = this.#index;
    if (index === undefined) return user === ANYBODY;
    return index.isCurrent(user) && this.#modules.node.canCoordinate;
  }

  get #index(): UserIndex | undefined {
    const { gate, node } = this.#modules;
    // Every client is then `ANYBODY`, whom the gate refuses.
    if (gate?.lacksUsers === true && node.hasClusterConfig) return undefined;
    return this.#stored ?? this.#initial;
  }

  #load(): void {
    const { access } = this.#modules.node.clusterConfig;
    if (access === undefined) return;
    const { revision, users } = access;
    this.edits.record(revision, this.#stored?.replace(users, "the cluster's users changed"));
    this.#stored ??= new UserIndex(users, { ...this.#modules, origin: "this cluster" });
  }

  /** It reveals no more than `/readyz`, which needs no user. */
  #unconfirmedError(): KvError {
    const { cutOff, hasClusterConfig } = this.#modules.node;
    const why = hasClusterConfig
      ? "no majority of the members confirms that its users are current"
      : "it is new and has not reached its cluster yet (a new cluster needs all its members)";
    const detail = `this node cannot authenticate anyone, because ${why}${cutOff === undefined ? "" : `: ${cutOff}`}`;
    const reason = hasClusterConfig ? "no-majority" : "starting";
    return new KvError("starting-or-draining", detail, { reason, retryAfterMs: RETRY_AFTER_MS });
  }
}

function needsNoLease({ method, url = "" }: RequestHead): boolean {
  if (method === "POST") return DEV_TARGET.test(url);
  return (method === "GET" || method === "HEAD") && STATUS_TARGET.test(url);
}
