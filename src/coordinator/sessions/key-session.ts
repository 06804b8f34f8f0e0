import { majority } from "../../core/buckets/bucket.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { SessionTokens } from "../../core/session/session-tokens.ts";
import { fingerprintOf, type Fingerprint, type Session } from "../../core/session/session.ts";
import type { VersionIdentity } from "../../core/version/version.ts";
import type { RecordView } from "../../core/version/view.ts";
import { read, type Read, type ReadModules, type ReadPlan } from "../quorum/quorum-read.ts";
import type { Target } from "../target.ts";

/**
 * Gives one operation on a key the guarantees of the client's session, such as read-your-writes. It parses the session
 * token of the request, makes a read ask enough replicas, and creates the token for the response.
 */
export class KeySession {
  readonly #session: Session;
  /** The hash by which the token, which must stay small, refers to the key. */
  readonly #key: Fingerprint;
  readonly #n: number;
  readonly #tokens: SessionTokens;

  /**
   * @returns undefined: the request belongs to no session.
   * @throws KvError `session-invalid`
   */
  static of(
    { session }: { readonly session?: string | undefined },
    target: Target,
    { sessions }: { readonly sessions: SessionTokens },
  ): KeySession | undefined {
    return session === undefined ? undefined : new KeySession(session, target, sessions);
  }

  private constructor(token: string, { key, replicas, mirror }: Target, tokens: SessionTokens) {
    this.#session = tokens.parse(token, mirror);
    this.#key = fingerprintOf(key);
    this.#n = replicas.n;
    this.#tokens = tokens;
  }

  /**
   * Returns nothing older than the session has seen, however small the requested R. R replicas suffice if they return
   * exactly the version that the session saw. Any other result needs a quorum, because it might exist on a single
   * replica and not be found again. A quorum is not always enough: after a write with w=1 and N=3, two replicas may
   * lack it, so the read asks all three.
   *
   * @throws KvError as `read` does
   */
  async read(plan: ReadPlan, modules: ReadModules): Promise<Read> {
    const sessionNeeds = this.#session.replicasToRead(this.#key);
    const quorum = Math.min(Math.max(sessionNeeds, majority(this.#n)), this.#n);
    // Without a remembered version, R replicas cannot be enough, so start with the quorum.
    let r = this.#session.knowsVersionOf(this.#key) ? plan.r : Math.max(plan.r, quorum);
    for (;;) {
      // Repair before returning, or the session's later reads would have to make up for every stale replica.
      const found = await read({ ...plan, r, readRepair: "blocking" }, modules);
      const { record } = found;
      // A quorum returns something older than the session has seen only if replicas have lost it. Then ask one more, up
      // to all N. A missing record counts as a tombstone at the GC watermark.
      const isCurrentQuorum =
        r >= quorum &&
        !this.#session.hasSeenNewer(this.#key, record, modules.highestWatermark(plan.key));
      if (isCurrentQuorum || r >= this.#n || this.#session.hasSeen(this.#key, record)) {
        // Expiry is judged by this clock, which must not go back within a session.
        const { clock } = this.#session.state;
        return clock > found.clock ? { ...found, clock } : found;
      }
      modules.telemetry.metrics.sessionReads.with().add();
      r = Math.max(r + 1, quorum);
    }
  }

  /** The highest timestamp that the session has seen for the key. */
  get newest(): HlcTimestamp {
    return this.#session.timestampOf(this.#key);
  }

  /** The token after a write with an unknown outcome: the client's next write will supersede this timestamp. */
  tokenAfterUnknownWrite(timestamp: HlcTimestamp): string {
    return this.#tokens.tokenOf(this.#session.advancedTo(timestamp));
  }

  /**
   * `holders` replicas are known to store the record. The token remembers how many others may lack it.
   *
   * @param shown the client's view of the record at `clock`; a value seen as expired must stay expired in this session
   */
  tokenAfterRead(
    { record, holders }: Read,
    { shown, clock }: { readonly shown: RecordView; readonly clock: HlcTimestamp },
  ): string {
    const session = shown.hidesExpired ? this.#session.advancedTo(clock) : this.#session;
    return this.#tokens.tokenOf(session.afterRead(this.#key, record, this.#n - holders));
  }

  /** The unchanged token, for `strong` keys, whose reads see all writes anyway. */
  get token(): string {
    return this.#tokens.tokenOf(this.#session);
  }

  /** The token remembers N − `acked`, the replicas that may lack the write, so that a read asks more than that. */
  tokenAfterWrite(version: VersionIdentity, acked: number): string {
    return this.#tokens.tokenOf(this.#session.afterWrite(this.#key, version, this.#n - acked));
  }

  /** The token after a write in `siblings` mode, where other versions may remain. */
  tokenAfterSiblingsWrite(acked: number): string {
    return this.#tokens.tokenOf(this.#session.afterNonSupersedingWrite(this.#key, this.#n - acked));
  }
}
