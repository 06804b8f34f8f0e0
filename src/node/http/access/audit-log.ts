import type { Permission } from "../../../core/access/permissions.ts";
import type { User } from "../../../core/access/users.ts";
import type { KvError } from "../../../core/errors.ts";
import { LogRateLimiter } from "../../../core/limits/log-rate-limiter.ts";
import { keyHash, recordKey } from "../../../core/record-key.ts";
import type { LogFields, Logger } from "../../../ports/telemetry.ts";
import { RELAYED_CLIENTS } from "../request/relayed-client.ts";
import type { RequestHead } from "../request/request-head.ts";

/** Each kind of line has its own limit, so that a flood of one kind cannot hide another. */
const RATE = { perSecond: 0.1, burst: 20 };
const FLUSH_MS = 10_000;
/** Beyond this many kinds, all limits are reset. */
const KINDS_MAX = 10_000;

/** Log collectors cut or drop long lines, so a list of users is spread over several. */
const USERS_PER_LINE_MAX = 100;

export interface AuditedRequest {
  readonly request: RequestHead;
  readonly requestId: string;
  /** The route's template, because the path contains the key. */
  readonly route: string;
}

type WriteLine = (suppressed: number) => void;

/**
 * Logs operators' requests and all denials; docs/operate/security.md describes the lines. An operator's change is
 * always logged. Other lines are rate-limited per kind, such as one user's denials on one route, and the omitted ones
 * are counted in a later line.
 */
export class AuditLog {
  readonly #log: Logger;
  readonly #limiters = new Map<string, LogRateLimiter>();
  /** The last omitted line of each kind, and how many were omitted including it. */
  readonly #omitted = new Map<string, { write: WriteLine; count: number }>();
  #flushTimer: NodeJS.Timeout | undefined;

  constructor(log: Logger) {
    this.#log = log;
  }

  /** Logs an operator's request. Called before it runs, so that it is on record even if it never ends. */
  allowed(audited: AuditedRequest, user: User, permission: Permission): void {
    const { method } = audited.request;
    const { role, bucket } = permission;
    const changesCluster = role === "operator" && method !== "GET" && method !== "HEAD";
    const fields = lazyFields(audited, user, permission);
    const write: WriteLine = (suppressed) =>
      this.#log.info({ audit: "allowed", ...fields(), suppressed }, "an operator made a request");
    if (changesCluster) write(0);
    else this.#limit(`${method} ${audited.route} ${role} ${bucket} ${user.name}`, write);
  }

  denied(audited: AuditedRequest, error: KvError, user?: User, permission?: Permission): void {
    const { code, message: detail } = error;
    const fields = lazyFields(audited, user, permission);
    // The kind excludes whatever a client can choose freely, such as the bucket.
    this.#limit(`${code} ${audited.route} ${user?.name ?? ""}`, (suppressed) =>
      this.#log.warn(
        { audit: "denied", ...fields(), code, detail, suppressed },
        "a request was denied",
      ),
    );
  }

  /** Writes the last omitted line of each kind, so that every request is counted even if no other follows. */
  flush(): void {
    clearTimeout(this.#flushTimer);
    this.#flushTimer = undefined;
    // The line that is written now no longer counts as suppressed.
    for (const { write, count } of this.#omitted.values()) write(count - 1);
    this.#omitted.clear();
  }

  #limit(kind: string, write: WriteLine): void {
    // Once a line is omitted, later ones of its kind wait for the flush too, which keeps their order.
    const omitted = this.#omitted.get(kind);
    if (omitted !== undefined) {
      omitted.write = write;
      omitted.count += 1;
      return;
    }
    let limiter = this.#limiters.get(kind);
    if (limiter === undefined) {
      if (this.#limiters.size >= KINDS_MAX) this.#limiters.clear();
      limiter = new LogRateLimiter(RATE);
      this.#limiters.set(kind, limiter);
    }
    if (limiter.take(performance.now()) !== undefined) return write(0);
    this.#omitted.set(kind, { write, count: 1 });
    this.#flushTimer ??= setTimeout(() => this.flush(), FLUSH_MS).unref();
  }
}

/** The parts of a list of users, one for each line. An empty list has one line too. */
export function inLogLines<T>(users: readonly T[]): readonly (readonly T[])[] {
  const length = Math.max(1, Math.ceil(users.length / USERS_PER_LINE_MAX));
  return Array.from({ length }, (_, line) =>
    users.slice(line * USERS_PER_LINE_MAX, (line + 1) * USERS_PER_LINE_MAX),
  );
}

/** Most lines are omitted, so their fields are built only on demand, when the connection may be gone. */
function lazyFields(
  { request, requestId, route }: AuditedRequest,
  user: User | undefined,
  { role, bucket, key }: Partial<Permission> = {},
): () => LogFields {
  const { method, socket } = request;
  // For a request that one of this node's workers has relayed, the socket's address is not the client's.
  const address = RELAYED_CLIENTS.get(socket)?.address ?? socket.remoteAddress;
  return () => ({
    user: user?.name,
    address,
    requestId,
    method,
    route,
    requiredRole: role,
    bucket,
    // Keys may be confidential, so the log has only a hash.
    keyHash: bucket && key && keyHash(recordKey(bucket, key)),
  });
}
