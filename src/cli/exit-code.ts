import { ERRORS, KvError } from "../core/errors.ts";

/** What scripts may rely on; printed by `kv --help`. */
export const EXIT = {
  ok: 0,
  internal: 1,
  usage: 2,
  notFound: 3,
  conflict: 4,
  unavailable: 5,
  unknown: 6,
  forbidden: 7,
  unreachable: 8,
  checkFailed: 9,
  leaseLost: 10,
  interrupted: 130,
} as const;

export const EXIT_DOC: Readonly<Record<keyof typeof EXIT, string>> = {
  ok: "success",
  internal: "a bug, or the command failed",
  usage: "the command line or the request is wrong, or a file is unusable",
  notFound: "not found, such as a key or bucket",
  conflict: "rejected: conflicts with the data or the cluster's state",
  unavailable: "unavailable or at a limit; the failed request was not applied",
  unknown: "timed out, or a write may have been applied",
  forbidden: "not allowed",
  unreachable: "no endpoint could be reached or trusted, or gave its status",
  checkFailed: "a check found something wrong, or work is incomplete",
  leaseLost: "the lock or the leadership was lost",
  interrupted: "interrupted by a signal",
};

/** A failure of the command line itself, with what to do about it. */
export class CliError extends Error {
  override readonly name = "CliError";
  readonly exitCode: number;
  readonly advice: string | undefined;

  constructor(exitCode: number, message: string, advice?: string) {
    super(message);
    this.exitCode = exitCode;
    this.advice = advice;
  }
}

export class Interrupted extends Error {
  override readonly name = "Interrupted";
  /** Id of the write that was in flight. */
  readonly writeId: string | undefined;
  /** What happens to the cluster change that was in progress. */
  readonly consequence: string | undefined;

  constructor(cause: string, pending: Partial<Pick<Interrupted, "consequence" | "writeId">> = {}) {
    super(cause);
    this.writeId = pending.writeId;
    this.consequence = pending.consequence;
  }
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof CliError) return error.exitCode;
  if (error instanceof Interrupted) return EXIT.interrupted;
  if (error instanceof KvError) return exitCodeOfProblem(error);
  return EXIT.internal;
}

const TRANSIENT: ReadonlySet<number> = new Set([EXIT.unavailable, EXIT.unknown, EXIT.unreachable]);

/** Whether the failure is transient, although it outlasted the client's retries. */
export function isTransient(error: unknown): boolean {
  return TRANSIENT.has(exitCodeOf(error));
}

/** If all failures have the same exit code, that one; if they differ, the code of a failed command. */
export function exitCodeOfAll(exitCodes: ReadonlySet<number>): number {
  const [code, ...others] = exitCodes;
  return others.length > 0 ? EXIT.internal : (code ?? EXIT.ok);
}

function exitCodeOfProblem(error: KvError): number {
  if (error.code === "unreachable" || error.code === "certificate-untrusted") {
    return EXIT.unreachable;
  }
  if (error.code === "unauthenticated" || error.code === "forbidden") return EXIT.forbidden;
  // Also for a repeated write: a different write is stored under its id.
  if (error.code === "write-id-reused") return EXIT.conflict;
  if (error.code === "lock-held" || error.code === "user-exists") return EXIT.conflict;
  if (error.code === "user-not-found") return EXIT.notFound;
  if (error.code === "lease-lost") return EXIT.leaseLost;
  if (error.code === "option-invalid" || error.code === "secret-required") return EXIT.usage;
  const { status } = error;
  if (ERRORS[error.code].status === undefined || status === 500) return EXIT.internal;
  // This attempt was rejected, but an earlier attempt of the write may have been applied.
  if (error.outcome === "unknown" || status === 504 || status === 502 || status === 408) {
    return EXIT.unknown;
  }
  if (status >= 500 || status === 429 || status === 424) return EXIT.unavailable;
  if (status === 404) return EXIT.notFound;
  return [409, 410, 412, 422, 428].includes(status) ? EXIT.conflict : EXIT.usage;
}
