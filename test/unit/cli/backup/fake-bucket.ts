import type {
  Bucket,
  ChangedValue,
  ChangesPage,
  KeyValue,
  KvClient,
  ListOptions,
  ValuesPage,
} from "../../../../src/client/client.ts";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { cursorTooOld } from "../../../../src/core/changes/change-cursor.ts";
import { KvError } from "../../../../src/core/errors.ts";

const PAGE = 3;
const QUORUM = { needed: 2, acked: 2, epoch: 1 };

/** An in-memory bucket with a change feed. */
export class FakeBucket {
  readonly properties: Bucket;
  readonly stored = new Map<string, string>();
  /** Called after each page, to simulate concurrent writes. */
  onPage: () => void = () => undefined;
  /** The R of the most recent listing. */
  lastListR: ListOptions["r"];
  /** From this position in the change feed, the next page fails with cursor-too-old. */
  cursorExpiresAt = Infinity;
  readonly #log: string[] = [];
  /** Distinguishes this bucket's cursors from those of a recreated bucket with the same name. */
  readonly #id = crypto.randomUUID();

  constructor(name: string, changes: "on" | "off" = "on", quorums: Partial<Bucket> = {}) {
    this.properties = {
      name,
      mode: "lww",
      n: 3,
      r: 2,
      w: 2,
      durability: "sync",
      readRepair: "blocking",
      ttlSeconds: null,
      valueBytesMax: 1_048_576,
      blindWrites: "overwrite",
      siblingsMax: 32,
      changes,
      deletesKeptSeconds: 604_800,
      ...quorums,
    };
  }

  put(key: string, value: string): void {
    this.stored.set(key, value);
    this.#log.push(key);
  }

  delete(key: string): void {
    this.stored.delete(key);
    this.#log.push(key);
  }

  async *list({ r }: ListOptions): AsyncGenerator<ValuesPage> {
    this.lastListR = r;
    let last = "";
    for (;;) {
      const after = [...this.stored.keys()].toSorted().filter((key) => key > last);
      const keys = after.slice(0, PAGE);
      const entries = keys.map((key) => this.#read(key) as KeyValue);
      last = keys.at(-1) ?? last;
      const isLast = after.length <= PAGE;
      yield { keys, folders: [], entries, cursor: isLast ? undefined : last, quorum: QUORUM };
      this.onPage();
      if (isLast) return;
    }
  }

  changesPage({ since }: { readonly since?: string }): ChangesPage<ChangedValue> {
    const [own, number] = since === "now" ? [this.#id, this.#log.length] : (since ?? "").split(" ");
    const from = Number(number);
    if (own !== this.#id || from >= this.cursorExpiresAt) {
      this.cursorExpiresAt = Infinity;
      throw cursorTooOld("tombstones newer than the cursor may have been garbage-collected");
    }
    const changedKeys = this.#log.slice(from, from + PAGE);
    const changes = [...new Set(changedKeys)].map((key) => this.#read(key) as ChangedValue);
    const end = from + changedKeys.length;
    const isCurrent = end === this.#log.length;
    if (!isCurrent) this.onPage();
    return { changes, cursor: `${this.#id} ${end}`, isCurrent };
  }

  #read(key: string): object {
    const value = this.stored.get(key);
    if (value === undefined) return { key, kind: "absent", deleted: true };
    return { key, kind: "value", value: utf8(value), contentType: "text/plain" };
  }
}

type Client = Pick<KvClient, "admin" | "list" | "changesPage">;

/** The client methods that a backup uses. @param buckets may change while the client is in use */
export function clientOf(buckets: readonly FakeBucket[]): Client {
  const named = (name = ""): FakeBucket => {
    const found = buckets.find(({ properties }) => properties.name === name);
    if (found === undefined) throw new KvError("bucket-not-found", `there is no bucket ${name}`);
    return found;
  };
  return {
    admin: {
      buckets: async () => ({ buckets: buckets.map(({ properties }) => properties), removed: [] }),
    },
    list: (options: ListOptions) => named(options.bucket).list(options),
    changesPage: async (bucket: string, options: { readonly since?: string }) =>
      named(bucket).changesPage(options),
  } as unknown as Client;
}

export function textIn(value: Uint8Array | null): string | undefined {
  return value === null ? undefined : utf8Text(value);
}
