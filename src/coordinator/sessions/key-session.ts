import { majority } from "../../core/buckets/bucket.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { SessionTokens } from "../../core/session/session-tokens.ts";
import { fingerprintOf } from "../../core/session/session.ts";
import type { Fingerprint, Session } from "../../core/session/session.ts";
import type { VersionIdentity } from "../../core/version/version.ts";
import type { RecordView } from "../../core/version/view.ts";
import { read } from "../rounds/quorum-read.ts";
import type { Read, ReadModules, ReadPlan } from "../rounds/quorum-read.ts";
import type { Target } from "../target.ts";

/** The client's session, as far as it concerns the key of one operation. */
export class KeySession {
  readonly #session: Session;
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

  private constructor(token: string, { key, replicas }: Target, tokens: SessionTokens) {
    this.#session = tokens.parse(token);
    this.#key = fingerprintOf(key);
    this.#n = replicas.n;
    this.#tokens = tokens;
  }

  /**
   * Returns no less than the session has seen, however few replicas the plan asks for. Those few are enough if
   * they hold the very version that the session saw. Any other result needs a quorum: it might be on a single
   * replica, and could not be found again without it. More than a quorum is asked where more replicas may lack
   * what was seen, or have lost it.
   *
   * @throws KvError as `read` does
   */
  async read(plan: ReadPlan, modules: ReadModules): Promise<Read> {
    const quorum = Math.min(Math.max(this.#session.reachOf(this.#key), majority(this.#n)), this.#n);
    let r = this.#session.knowsVersionOf(this.#key) ? plan.r : Math.max(plan.r, quorum);
    for (;;) {
      // Otherwise the session would go on to ask for all replicas that lacked what it read.
      const found = await read({ ...plan, r, readRepair: "blocking" }, modules);
      const { record } = found;
      const isEnough =
        r >= quorum && !this.#session.hasSeenNewer(this.#key, record, modules.highestWatermark());
      if (isEnough || r >= this.#n || this.#session.hasSeen(this.#key, record)) {
        const { clock } = this.#session.state;
        return clock > found.clock ? { ...found, clock } : found;
      }
      modules.telemetry.metrics.sessionReads.with().add();
      r = Math.max(r + 1, quorum);
    }
  }

  /** The newest stamp that the session has seen of the key. */
  get newest(): HlcTimestamp {
    return this.#session.timestampOf(this.#key);
  }

  /** For a client that cannot tell whether its write took place: its next write supersedes what has this stamp. */
  tokenInDoubt(stamp: HlcTimestamp): string {
    return this.#tokens.tokenOf(this.#session.at(stamp));
  }

  /** @param shown what the client sees of the record at this reading of the clock: what has expired stays expired */
  tokenAfterRead(
    { record, holders }: Read,
    { shown, clock }: { readonly shown: RecordView; readonly clock: HlcTimestamp },
  ): string {
    const session = shown.hidesExpired ? this.#session.at(clock) : this.#session;
    return this.#tokens.tokenOf(session.afterRead(this.#key, record, this.#n - holders));
  }

  /** The unchanged token, for a key of which every client sees all that was written anyway. */
  get token(): string {
    return this.#tokens.tokenOf(this.#session);
  }

  tokenAfterWrite(version: VersionIdentity, acked: number): string {
    return this.#tokens.tokenOf(this.#session.afterWrite(this.#key, version, this.#n - acked));
  }

  /** The same of a version beside which others may stay. */
  tokenAfterWriteBeside(acked: number): string {
    return this.#tokens.tokenOf(this.#session.afterWriteBeside(this.#key, this.#n - acked));
  }
}
