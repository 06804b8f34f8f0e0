import { checkAllowed, type Permission } from "../../../core/access/permissions.ts";
import { ANYBODY, type User } from "../../../core/access/users.ts";
import { KvError } from "../../../core/errors.ts";
import type { Authenticator } from "./user-index.ts";
import type { AuditedRequest, AuditLog } from "./audit-log.ts";
import type { Allowance, UserRates } from "./user-rates.ts";

/**
 * Decides what one request may do, by the users as they are at the time of each call. The checks throw KvError
 * `unauthenticated` or `forbidden`, or `starting-or-draining` if the node cannot decide.
 */
export interface RequestAccess {
  /** The user at the latest check. */
  readonly user: User;
  /** Checks the permission, and keeps it for `recheck`. To reach keys, use the checks in `granted.ts`. */
  authorize(permission: Permission): void;
  /** Checks the permission without keeping it. */
  check(permission: Permission): void;
  /** Repeats the checks of all that was authorized, after a wait in which the user may have been removed or restricted. */
  recheck(): void;
  /** Counts operations against the user's rate limit. @throws KvError `rate-limited` */
  charge(operations: number, allowance?: Allowance): void;
  /** Counts the work of a listing that has run, which delays the user's next listings. */
  surcharge(operations: number): void;
}

/** For the routes that need no user. */
export const OPEN_ACCESS: RequestAccess = {
  user: ANYBODY,
  authorize: () => {},
  check: () => {},
  recheck: () => {},
  charge: () => {},
  surcharge: () => {},
};

export interface UserAccessModules {
  /** undefined: every client is `ANYBODY`. */
  readonly users: Authenticator | undefined;
  /** Why a node without users must refuse everyone, which can begin at any time. */
  readonly refusal: () => KvError | undefined;
  readonly audit: AuditLog;
  readonly rates: UserRates;
}

/**
 * The access of a request's user. A request that began as `ANYBODY` is authenticated at its next check once the cluster
 * has users. The audit log gets the denials, and what operators were allowed to do.
 */
export class UserAccess implements RequestAccess {
  readonly #audited: AuditedRequest;
  readonly #modules: UserAccessModules;
  #user: User;
  readonly #permissions: Permission[] = [];
  /** The user who is known to have all `#permissions`. */
  #permitted: User;

  /** @throws KvError `unauthenticated` */
  constructor(audited: AuditedRequest, modules: UserAccessModules) {
    this.#audited = audited;
    this.#modules = modules;
    this.#user = this.#check(undefined, undefined);
    this.#permitted = this.#user;
  }

  get user(): User {
    return this.#user;
  }

  authorize(permission: Permission): void {
    this.check(permission);
    this.#permissions.push(permission);
    if (this.#user.role === "operator" && this.#user !== ANYBODY)
      this.#modules.audit.allowed(this.#audited, this.#user, permission);
  }

  check(permission: Permission): void {
    this.#user = this.#check(this.#user, permission);
  }

  recheck(): void {
    this.#user = this.#check(this.#user, undefined);
    if (this.#user === this.#permitted) return;
    for (const permission of this.#permissions) this.check(permission);
    this.#permitted = this.#user;
  }

  charge(operations: number, allowance: Allowance = "general"): void {
    this.#modules.rates.charge(this.#user, operations, allowance);
  }

  surcharge(operations: number): void {
    this.#modules.rates.surcharge(this.#user, operations);
  }

  #check(known: User | undefined, permission: Permission | undefined): User {
    const { audit, refusal, users } = this.#modules;
    let user = known;
    try {
      if (user === undefined || users?.isCurrent(user) === false)
        user = users?.userOf(this.#audited.request) ?? ANYBODY;
      const refused = user === ANYBODY ? refusal() : undefined;
      if (refused !== undefined) throw refused;
      if (permission !== undefined) checkAllowed(user, permission);
      return user;
    } catch (error) {
      if (error instanceof KvError && error.code !== "starting-or-draining")
        audit.denied(this.#audited, error, user === ANYBODY ? undefined : user, permission);
      throw error;
    }
  }
}
