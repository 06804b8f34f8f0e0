import {
  ANYBODY,
  checkAllowed,
  type Permission,
  type User,
} from "../../../../core/access/users.ts";
import { KvError } from "../../../../core/errors.ts";
import type { KnownUsers } from "./known-users.ts";
import type { AuditedRequest, AuditLog } from "./audit-log.ts";
import type { Allowance, UserRates } from "./user-rates.ts";

/**
 * Decides what one request may do, by the users file as it is at the time of each call. The checks throw KvError
 * `unauthenticated` or `forbidden`.
 */
export interface RequestAccess {
  /** The user at the latest check. */
  readonly user: User;
  authorize(permission: Permission): void;
  /**
   * Repeats a check after a wait, during which the user may have been removed or restricted.
   * @param permission by default, the one that was authorized last
   */
  recheck(permission?: Permission): void;
  /** Counts operations against the user's rate limit. @throws KvError `rate-limited` */
  charge(operations: number, allowance?: Allowance): void;
  /** Counts the work of a listing that has run, which delays the user's next listings. */
  surcharge(operations: number): void;
}

/** For the routes that need no user. */
export const OPEN_ACCESS: RequestAccess = {
  user: ANYBODY,
  authorize: () => {},
  recheck: () => {},
  charge: () => {},
  surcharge: () => {},
};

/** For a node without users, which may have to refuse everyone at any time. */
export function anonymousAccess(refusal: () => KvError | undefined): RequestAccess {
  const recheck = (): void => {
    const error = refusal();
    if (error !== undefined) throw error;
  };
  return { ...OPEN_ACCESS, recheck };
}

interface UserAccessModules {
  readonly users: Pick<KnownUsers, "isCurrent" | "userOf">;
  readonly audit: AuditLog;
  readonly rates: UserRates;
}

/** The access of an authenticated user. The audit log gets the denials, and what operators were allowed to do. */
export class UserAccess implements RequestAccess {
  readonly #audited: AuditedRequest;
  readonly #modules: UserAccessModules;
  #user: User;
  #permission: Permission | undefined;

  /** @throws KvError `unauthenticated` */
  constructor(audited: AuditedRequest, modules: UserAccessModules) {
    this.#audited = audited;
    this.#modules = modules;
    this.#user = this.#check(undefined, undefined);
  }

  get user(): User {
    return this.#user;
  }

  authorize(permission: Permission): void {
    this.recheck(permission);
    this.#permission = permission;
    if (this.#user.role === "operator")
      this.#modules.audit.allowed(this.#audited, this.#user, permission);
  }

  recheck(permission: Permission | undefined = this.#permission): void {
    this.#user = this.#check(this.#user, permission);
  }

  charge(operations: number, allowance: Allowance = "general"): void {
    this.#modules.rates.charge(this.#user, operations, allowance);
  }

  surcharge(operations: number): void {
    this.#modules.rates.surcharge(this.#user, operations);
  }

  #check(known: User | undefined, permission: Permission | undefined): User {
    const { audit, users } = this.#modules;
    let user = known;
    try {
      if (user === undefined || !users.isCurrent(user)) user = users.userOf(this.#audited.request);
      if (permission !== undefined) checkAllowed(user, permission.role, permission.bucket);
      return user;
    } catch (error) {
      if (error instanceof KvError) audit.denied(this.#audited, error, user, permission);
      throw error;
    }
  }
}
