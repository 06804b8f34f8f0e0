import { EMPTY_BYTES, equalBytes, utf8 } from "../../../../../src/core/encoding/bytes.ts";
import {
  NO_TIMESTAMP,
  timestampAfter,
  timestampOfMs,
  type HlcTimestamp,
} from "../../../../../src/core/hlc.ts";
import type { ActorId, BucketName, Key, WriteId } from "../../../../../src/core/ids.ts";
import { recordKey } from "../../../../../src/core/record-key.ts";
import { withoutExpired } from "../../../../../src/core/version/gc-eligibility.ts";
import {
  encodeSiblings,
  type SiblingsRecord,
} from "../../../../../src/core/version/siblings/siblings-record.ts";
import { mergeSiblings, supersede } from "../../../../../src/core/version/siblings/siblings.ts";
import { highestTimestamp } from "../../../../../src/core/version/siblings/successor.ts";
import type { Version } from "../../../../../src/core/version/version.ts";
import type { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";

/** The rules of docs/design/015-mirrors.md for a `siblings` bucket. The model can omit any one of them. */
export const RULES = [
  "the sites have distinct actors",
  "a mirrored record includes its version vector",
] as const;
export type Rule = (typeof RULES)[number];

/** A record, and the values in its causal history, which are tracked without version vectors. */
interface State {
  readonly record: SiblingsRecord;
  readonly history: ReadonlySet<Version>;
}

const KEY = recordKey("carts" as BucketName, utf8("cart") as Key);
const EMPTY: State = { record: encodeSiblings(KEY, [], EMPTY_BYTES), history: new Set() };
const CONTENT = { value: utf8("value"), contentType: undefined, contentEncoding: undefined };
const STEPS = 24;

class Site {
  readonly replicas: [State, State] = [EMPTY, EMPTY];
  /** Every earlier state. Each can be a client's stale read, a repair or a delayed page. */
  readonly states: State[] = [];
  clockOffset = 0;
}

/**
 * One key of a two-way `siblings` mirror, on the real record functions. Both sites must end with exactly the values
 * that no writer has seen, and that no replica has dropped as expired.
 */
export class SiblingsModel {
  /** Whether a value that has not expired in real time was lost at both sites to a fast clock. */
  hasExpiredEarly = false;
  readonly #rng: SeededRng;
  readonly #omitted: Rule | undefined;
  readonly #sites = [new Site(), new Site()] as const;
  readonly #expected = new Set<Version>();
  #now = 100;

  constructor(rng: SeededRng, omitted?: Rule) {
    this.#rng = rng;
    this.#omitted = omitted;
  }

  /** @returns the violation, if any */
  run(): string | undefined {
    const [a, b] = this.#sites;
    for (let step = 0; step < STEPS; step++, this.#now++) {
      if (this.#rng.below(2) === 0) this.#step(a, b);
      else this.#step(b, a);
    }
    for (const site of this.#sites) store(site, 0, site.replicas[1]);
    const [fromA, fromB] = [a.replicas[0], b.replicas[0]];
    this.#deliver(a, 0, fromB);
    this.#deliver(b, 0, fromA);
    const { record } = a.replicas[0];
    if (!equalBytes(record.bytes, b.replicas[0].record.bytes)) return "the sites differ";
    const [found, expected] = [valueIds(record.versions), valueIds([...this.#expected])];
    return found === expected ? undefined : `the sites have [${found}] instead of [${expected}]`;
  }

  #step(site: Site, peer: Site): void {
    const replica = this.#rng.below(2) === 0 ? 0 : 1;
    const choice = this.#rng.below(10);
    if (choice < 1) site.clockOffset = this.#rng.below(60) - 30;
    else if (choice < 5) this.#write(site, replica);
    else if (choice < 8) this.#deliver(site, replica, this.#anyState(peer));
    else if (choice < 9) store(site, replica, this.#anyState(site));
    else this.#collect(site, replica);
  }

  #anyState({ states }: Site): State {
    return states[this.#rng.below(states.length + 1)] ?? EMPTY;
  }

  #write(site: Site, replica: 0 | 1): void {
    const before = site.replicas[replica];
    const read = this.#anyState(site);
    const { context } = read.record;
    const clock = timestampOfMs(this.#now + site.clockOffset);
    const siteId =
      this.#omitted === "the sites have distinct actors" ? 0 : this.#sites.indexOf(site);
    const kind = (["delete", "put", "put with a TTL"] as const)[this.#rng.below(3)];
    const version: Version = {
      timestamp: timestampAfter({
        own: clock,
        newest: highestTimestamp(NO_TIMESTAMP, before.record, context),
      }),
      actor: `${siteId}${replica}`.padStart(24, "0") as ActorId,
      writeId: `write-${this.#now}` as WriteId,
      content: kind === "delete" ? undefined : CONTENT,
      expiresAt:
        kind === "put with a TTL"
          ? this.#now + site.clockOffset + 1 + this.#rng.below(15)
          : undefined,
    };
    for (const seen of read.history) this.#expected.delete(seen);
    this.#expire([...before.history], clock);
    const history = new Set([...before.history, ...read.history]);
    if (kind !== "delete") for (const values of [history, this.#expected]) values.add(version);
    const record = supersede(KEY, before.record, { version, context, recent: EMPTY_BYTES, clock });
    store(site, replica, { record, history });
  }

  #collect(site: Site, replica: 0 | 1): void {
    const { record, history } = site.replicas[replica];
    const offsets = this.#sites.map(({ clockOffset }) => clockOffset);
    const watermark = timestampOfMs(this.#now + Math.min(0, ...offsets));
    this.#expire(
      [...history].filter(({ timestamp }) => timestamp <= watermark),
      watermark,
    );
    store(site, replica, { record: withoutExpired(KEY, record, watermark), history });
  }

  #expire(values: readonly Version[], clock: HlcTimestamp): void {
    for (const value of values) {
      const { expiresAt = Infinity } = value;
      if (timestampOfMs(expiresAt) > clock) continue;
      if (this.#expected.delete(value) && expiresAt > this.#now) this.hasExpiredEarly = true;
    }
  }

  #deliver(site: Site, replica: 0 | 1, { record, history }: State): void {
    if (this.#omitted === "a mirrored record includes its version vector") {
      const entries = record.entries.map(({ actor, siblings }) => ({
        actor,
        siblings,
        discarded: NO_TIMESTAMP,
      }));
      store(site, replica, { record: encodeSiblings(KEY, entries, EMPTY_BYTES), history });
    } else store(site, replica, { record, history });
  }
}

function store(site: Site, replica: 0 | 1, incoming: State): void {
  const { record, history } = site.replicas[replica];
  site.replicas[replica] = {
    record: mergeSiblings(KEY, record, incoming.record),
    history: new Set([...history, ...incoming.history]),
  };
  site.states.push(site.replicas[replica]);
}

function valueIds(versions: readonly Version[]): string {
  const values = versions.filter(({ content }) => content !== undefined);
  return values
    .map(({ writeId }) => writeId)
    .toSorted()
    .join();
}
