import { ERRORS, type KvError } from "../../core/errors.ts";

/** The weight of one attempt in the recent share of failed calls. */
const WEIGHT = 0.1;
/** Above this share, the few calls that succeed, such as reads with R=1 without a quorum, do not keep a queue waiting. */
const FAILED_SHARE_MAX = 0.75;

/** What became of the calls of one attempt. */
export interface Outcomes {
  readonly calls: number;
  readonly errors: readonly KvError[];
}

/**
 * Whether the cluster is serving a client's calls. Queued calls wait for as long as it is, so that a burst succeeds, and
 * time out if it is not. A response alone proves nothing: a node without a quorum responds too.
 */
export class Progress {
  #failedShare = 0;

  /**
   * An error such as a failed condition or a rate limit is a result too. `overloaded` is neither a result nor a failure,
   * because an overloaded cluster that serves some calls will get through the queue.
   * @returns whether the attempt was progress
   */
  observe({ calls, errors }: Outcomes): boolean {
    const failed = errors.filter(isClusterFailure).length;
    const served = calls - failed - errors.filter(({ code }) => code === "overloaded").length;
    if (served + failed > 0)
      this.#failedShare += WEIGHT * (failed / (served + failed) - this.#failedShare);
    return served > 0 && this.#failedShare <= FAILED_SHARE_MAX;
  }
}

function isClusterFailure({ code }: KvError): boolean {
  const { retry, status = 500 } = ERRORS[code];
  return status >= 500 && retry !== "no";
}
