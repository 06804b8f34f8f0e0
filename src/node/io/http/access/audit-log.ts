import type { Permission, User } from "../../../../core/access/users.ts";
import type { KvError } from "../../../../core/errors.ts";
import { LogRateLimiter } from "../../../../core/limits/log-rate-limiter.ts";
import { keyHash, recordKey } from "../../../../core/record-key.ts";
import type { LogFields, Logger } from "../../../../ports/telemetry.ts";
import type { RequestHead } from "../request/request-head.ts";

/** Each kind of line has its own limit, so that a flood of one kind cannot hide another. */
const RATE = { perSecond: 0.1, burst: 20 };
/** Beyond this many kinds, all limits are reset. */
const KINDS_MAX = 10_000;

export interface AuditedRequest {
  readonly request: RequestHead;
  readonly requestId: string;
  /** The route's template, because the path contains the key. */
  readonly route: string;
}

/** Logs operators' requests and denials. docs/operate/security.md describes the lines. */
export class AuditLog {
  readonly #log: Logger;
  readonly #limiters = new Map<string, LogRateLimiter>();

  constructor(log: Logger) {
    this.#log = log;
  }

  /** Called before the request runs, so that it is on record even if it never ends. */
  allowed(audited: AuditedRequest, user: User, permission: Permission): void {
    const { method } = audited.request;
    const { role, bucket } = permission;
    const changesCluster = role === "operator" && method !== "GET" && method !== "HEAD";
    const suppressed = changesCluster
      ? 0
      : this.#take(`${method} ${audited.route} ${role} ${bucket} ${user.name}`);
    if (suppressed === undefined) return;
    const fields = { audit: "allowed", ...fieldsOf(audited, user, permission), suppressed };
    this.#log.info(fields, "an operator made a request");
  }

  denied(audited: AuditedRequest, error: KvError, user?: User, permission?: Permission): void {
    const { code, message: detail } = error;
    // The kind excludes whatever a client can choose freely, such as the bucket.
    const suppressed = this.#take(`${code} ${audited.route} ${user?.name ?? ""}`);
    if (suppressed === undefined) return;
    const fields = { ...fieldsOf(audited, user, permission), code, detail, suppressed };
    this.#log.warn({ audit: "denied", ...fields }, "a request was denied");
  }

  #take(kind: string): number | undefined {
    let limiter = this.#limiters.get(kind);
    if (limiter === undefined) {
      if (this.#limiters.size >= KINDS_MAX) this.#limiters.clear();
      limiter = new LogRateLimiter(RATE);
      this.#limiters.set(kind, limiter);
    }
    return limiter.take(performance.now());
  }
}

function fieldsOf(
  { request, requestId, route }: AuditedRequest,
  user: User | undefined,
  { role, bucket, key }: Partial<Permission> = {},
): LogFields {
  return {
    user: user?.name,
    address: request.socket.remoteAddress,
    requestId,
    method: request.method,
    route,
    requiredRole: role,
    bucket,
    keyHash: bucket && key && keyHash(recordKey(bucket, key)),
  };
}
