/** An error as the node reported it: a problem document (RFC 9457). */
export class Refusal extends Error {
  /** A code from docs/errors.md; undefined if the response was not a problem document. */
  readonly code: string | undefined;
  readonly status: number;
  readonly problem: Readonly<Record<string, unknown>>;

  constructor(status: number, problem: Readonly<Record<string, unknown>>) {
    const { code, detail, title } = problem;
    super(
      [title, detail].filter((text) => typeof text === "string").join(": ") ||
        `The request failed with HTTP status ${status}`,
    );
    this.status = status;
    this.code = typeof code === "string" ? code : undefined;
    this.problem = problem;
  }
}

/** The request got no response: the serving node is down or unreachable. */
export class NoResponse extends Error {
  constructor(host: string, cause: unknown) {
    super(`${host} is not responding`, { cause });
  }
}

/** A change that failed. The message says what became of it, and the cause says why. */
export class FailedChange extends Error {
  /** Whether the change may have been applied, or may still be. */
  readonly isOutcomeUnknown: boolean;

  constructor(cause: unknown, { isOutcomeUnknown }: Pick<FailedChange, "isOutcomeUnknown">) {
    super(
      isOutcomeUnknown
        ? "The outcome of the write is unknown. It may have been applied, or may still be. Trying again is safe."
        : "Nothing was saved.",
      { cause },
    );
    this.isOutcomeUnknown = isOutcomeUnknown;
  }
}

/** Whether a change that failed with this error may have been applied, or may still be. */
export function isOutcomeUnknown(error: unknown): boolean {
  if (error instanceof FailedChange) return error.isOutcomeUnknown;
  if (!(error instanceof Refusal)) return error instanceof NoResponse;
  // A proxy's own error, such as 504, has no outcome.
  const { outcome = error.status >= 500 ? "unknown" : "not-applied" } = error.problem;
  return outcome === "unknown";
}
