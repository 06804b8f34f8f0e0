import type { Mode } from "../../../src/core/buckets/bucket.ts";
import { utf8Text } from "../../../src/core/encoding/bytes.ts";
import type { Version } from "../../../src/core/version/version.ts";
import type { SiteName } from "../../support/virtual/site-network.ts";

/** Ends a run at the first violation, because the later ones are mostly its consequences. */
export class Violation extends Error {
  readonly checker: string;

  constructor(checker: string, message: string) {
    super(message);
    this.checker = checker;
  }
}

interface Acknowledgement {
  readonly at: number;
  /** By the fastest clock of the site. */
  readonly wallMs: number;
  readonly timestamp: number;
  readonly token: number | undefined;
  readonly counter: number | undefined;
}

export interface Write {
  /** The write id, which is also the value of a put. */
  readonly id: string;
  readonly key: string;
  readonly site: SiteName;
  readonly kind: "put" | "expiring put" | "delete" | "lock" | "increment";
  readonly begunAt: number;
  /** The ids of the siblings that its causal context covers, or of the lock that it releases. */
  readonly replaces: readonly string[];
  /** The versions of this write that each site's disks have stored, by {@link versionText}. */
  readonly stored: Record<SiteName, Map<string, Version>>;
  ack?: Acknowledgement;
  /** A forced promotion or a two-way reseed was allowed to drop it. */
  mayBeDropped?: boolean;
  /** A two-way reseed was allowed to give it a new timestamp. */
  mayGetNewTimestamp?: boolean;
  /** A detached site may have collected it before a concurrent write with a lower timestamp arrived. */
  mayLoseConflict?: boolean;
  /** A two-way reseed has discarded its tombstone, so any write after this time supersedes it. */
  discardedAt?: number;
}

export type AckedWrite = Write & { readonly ack: Acknowledgement };

export function peerOf(site: SiteName): SiteName {
  return site === "a" ? "b" : "a";
}

export function versionText({ writeId, timestamp, actor, expiresAt, content }: Version): string {
  const value = content === undefined ? "deleted" : utf8Text(content.value);
  return `${writeId}=${value} at ${timestamp} by ${actor} until ${expiresAt ?? "never"}`;
}

export function writeText({ id, kind, key, site }: Write): string {
  return `${kind} ${id} of ${key} at ${site}`;
}

/** The timestamp that the write got at its own site; 0 if it was never stored. */
export function timestampOf({ ack, site, stored }: Write): number {
  return (
    ack?.timestamp ?? Math.max(0, ...[...stored[site].values()].map(({ timestamp }) => timestamp))
  );
}

export function hasCrossed({ site, stored }: Write): boolean {
  return stored[peerOf(site)].size > 0;
}

export function leavesNoValue({ kind }: Write): boolean {
  return kind !== "put" && kind !== "increment";
}

/** Every client write of a run, and the values that the acknowledged ones allow. It uses no mirror code. */
export class Ledger {
  readonly writes: Write[] = [];
  readonly byId = new Map<string, Write>();
  readonly byKey = new Map<string, readonly Write[]>();
  readonly #mode: Mode;

  constructor(mode: Mode) {
    this.#mode = mode;
  }

  begin(fields: Omit<Write, "id" | "stored">): Write {
    const stored = { a: new Map(), b: new Map() };
    const write = { ...fields, id: `w${this.writes.length}`, stored };
    this.writes.push(write);
    this.byId.set(write.id, write);
    this.byKey.set(write.key, [...this.of(write.key), write]);
    return write;
  }

  of(key: string): readonly Write[] {
    return this.byKey.get(key) ?? [];
  }

  get acked(): readonly AckedWrite[] {
    return this.writes.filter((write): write is AckedWrite => write.ack !== undefined);
  }

  /** The writes that must survive. */
  get required(): readonly AckedWrite[] {
    return this.acked.filter(
      (write) => write.mayBeDropped !== true && write.mayLoseConflict !== true,
    );
  }

  /** Whether a key with these versions has the write's effect, or that of a write that supersedes it. */
  isReflected(write: AckedWrite, versions: readonly Version[]): boolean {
    const values = versions
      .filter(({ content }) => content !== undefined)
      .flatMap(({ writeId }) => this.byId.get(writeId) ?? []);
    const stored = this.of(write.key).filter((other) => timestampOf(other) > 0);
    if (this.#mode === "siblings") {
      if (values.some(({ id }) => write.replaces.includes(id))) return false;
      const isReplaced = stored.some(({ replaces }) => replaces.includes(write.id));
      return values.includes(write) || leavesNoValue(write) || isReplaced;
    }
    const removals = stored.filter(
      (other) => leavesNoValue(other) && (other.mayBeDropped !== true || hasCrossed(other)),
    );
    const causes = values.length > 0 ? values : removals;
    const { ack, discardedAt = Infinity } = write;
    return causes.some(
      (other) => timestampOf(other) >= ack.timestamp || (other.ack?.at ?? Infinity) > discardedAt,
    );
  }

  /** @throws Violation unless {@link isReflected} */
  check(checker: string, where: string, write: AckedWrite, versions: readonly Version[]): void {
    if (this.isReflected(write, versions)) return;
    const found = versions.map(versionText).join(", ") || "nothing";
    throw new Violation(checker, `${where} lacks the ${writeText(write)}, and has ${found}`);
  }
}
