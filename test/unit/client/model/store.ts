import { found, problem, WRITTEN, type Reply } from "../../../support/fakes/fake-node.ts";

export interface Operation {
  readonly op: string;
  readonly key: string;
  readonly value?: string | undefined;
  readonly writeId?: string | undefined;
  readonly ifMatch?: string | undefined;
  readonly ifNoneMatch?: string | undefined;
  readonly ttl?: number | undefined;
}

export interface Version {
  readonly writeId: string;
  readonly etag: string;
  /** undefined: a tombstone. */
  readonly value: string | undefined;
  readonly expiresAt: number;
}

/** The model of a `strong` bucket: one copy of each key, with all of its versions. */
export class ModelStore {
  readonly #versions = new Map<string, readonly Version[]>();
  readonly #cancelled = new Set<string>();

  versionsOf(key: string): readonly Version[] {
    return this.#versions.get(key) ?? [];
  }

  live(key: string): Version | undefined {
    const last = this.versionsOf(key).at(-1);
    return last?.value !== undefined && last.expiresAt > performance.now() ? last : undefined;
  }

  apply(operation: Operation): Reply {
    return operation.op === "get" ? this.#read(operation) : this.#write(operation);
  }

  /** A retried transaction whose check fails, so that its write id is recorded. */
  cancel(key: string, writeId = ""): Reply {
    if (this.versionsOf(key).some((version) => version.writeId === writeId))
      return problem("write-id-reused");
    this.#cancelled.add(writeId);
    return problem("condition-unmet", { index: 0 });
  }

  #read({ key, ifNoneMatch }: Operation): Reply {
    const live = this.live(key);
    if (live === undefined) {
      return problem("key-not-found", { writeId: this.versionsOf(key).at(-1)?.writeId });
    }
    if (live.etag === ifNoneMatch) return { status: 304 };
    return found(live.value ?? "", { etag: live.etag, "kv-write-id": live.writeId });
  }

  #write({ key, value, writeId = "", ifMatch, ifNoneMatch, ttl = Infinity }: Operation): Reply {
    if (this.#cancelled.has(writeId)) return problem("write-id-reused");
    const versions = this.versionsOf(key);
    const repeated = versions.find((version) => version.writeId === writeId);
    if (repeated) return repeated.value === value ? written(repeated) : problem("write-id-reused");
    const etag = this.live(key)?.etag;
    const isUnmet = ifNoneMatch === "*" ? etag !== undefined : (ifMatch ?? etag) !== etag;
    if (isUnmet) return problem("condition-unmet", { etag });
    const expiresAt = performance.now() + ttl * 1_000;
    const version = { writeId, value, expiresAt, etag: `"${versions.length + 1}-0"` };
    this.#versions.set(key, [...versions, version]);
    return written(version);
  }
}

function written({ etag }: Version): Reply {
  return { ...WRITTEN, headers: { ...WRITTEN.headers, etag } };
}
