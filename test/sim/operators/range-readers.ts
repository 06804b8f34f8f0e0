import type { RequestedChange } from "../../../src/test-bench/checker/config-history.ts";
import { Evidence } from "../../../src/test-bench/checker/evidence.ts";
import { utf8, utf8Text } from "../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../src/core/errors.ts";
import { parseBucketName, parseKey } from "../../../src/core/ids.ts";
import type { ListRequest, ListResult, Operations } from "../../../src/ports/operations.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { HEAL_MS_MAX } from "../recovery/heal.ts";
import { isStrong, pickOf } from "../scenario/scenario.ts";
import type { World } from "../world/world.ts";
import { requestChange } from "./request-change.ts";

const BUCKET = parseBucketName("ranges");
/** The first partition key is a prefix of the second. */
const PREFIXES = ["user/1/", "user/10/", "user/2/", "user/3/"] as const;
const ITEMS = 1_000;
/** Below each prefix. They are so many that deletes often leave one empty. */
const FOLDERS = 20;
const WRITERS = 3;
const READERS = 2;
const PAUSE_MS_MAX = 200;
/** Needed because the node may have crashed. */
const RESPONSE_MS_MAX = 3_000;
const LAST_ATTEMPTS_MAX = 20;

/** A key is put once, and may be deleted after that was acknowledged, so its states have one order in every mode. */
type KeyState = "being put" | "present" | "being deleted" | "deleted";

interface Query extends Pick<ListRequest, "limit" | "withValues" | "withMetadata" | "countsOnly"> {
  readonly prefix: string;
  readonly delimiter?: string | undefined;
  readonly start?: string | undefined;
  readonly end?: string | undefined;
  readonly reverse: boolean;
}

/**
 * Writes and lists a bucket with partition keys, which has the mode and quorums of the bucket in use. A range read must
 * be ordered, and must reflect every put and delete that was acknowledged before it began. So must a count.
 *
 * With `listsFolders`, most buckets have no partition keys, and listings span all partitions and may have a delimiter.
 */
export class RangeReaders {
  /** The attempts to create the bucket. */
  readonly requestedChanges: RequestedChange[] = [];
  readonly #world: World;
  readonly #rng: SeededRng;
  readonly #evidence = new Evidence("range-reads");
  readonly #keys = new Map<string, KeyState>();
  #isOver = false;
  #working: Promise<void> = Promise.resolve();

  constructor(world: World) {
    this.#world = world;
    this.#rng = world.rng.fork("range reads");
    if (world.scenario.readsRanges !== true) return;
    this.#working = this.#work().catch((error: unknown) => void world.bugs.push(error));
  }

  stop(): void {
    this.#isOver = true;
  }

  /** Call once the cluster has recovered: every partition key must then be readable in both directions. */
  async end(): Promise<void> {
    if (this.#keys.size === 0) return;
    const { liveness, time } = this.#world;
    await time.settled(this.#working, { withinMs: HEAL_MS_MAX });
    for (const prefix of PREFIXES) {
      for (const reverse of [false, true]) {
        liveness.examine();
        const read = this.#readEventually({ prefix, reverse, limit: ITEMS, withMetadata: true });
        if (await time.settled(read, { withinMs: 2 * HEAL_MS_MAX })) continue;
        liveness.violation(prefix, [], () => "A range read fails although no fault is active.");
      }
    }
  }

  finding(): ReturnType<Evidence["finding"]> {
    return this.#evidence.finding();
  }

  async #work(): Promise<void> {
    const { scenario } = this.#world;
    const { n, r, w, siblings } = scenario;
    const mode = isStrong(scenario) ? "strong" : siblings === undefined ? "lww" : "siblings";
    const isHashed = scenario.listsFolders === true && this.#rng.below(4) > 0;
    const properties = { mode, n, r, w, ...(!isHashed && { partitionSegments: 2 }) } as const;
    await requestChange(
      { kind: "put", name: BUCKET, properties, expect: "any" },
      { world: this.#world, requestedChanges: this.requestedChanges, isOver: () => this.#isOver },
    );
    await Promise.all([
      ...Array.from({ length: WRITERS }, () => this.#repeat(() => this.#write())),
      ...Array.from({ length: READERS }, () => this.#repeat(() => this.#read(this.#anyQuery()))),
    ]);
  }

  async #repeat(step: () => Promise<unknown>): Promise<void> {
    while (!this.#isOver) {
      await step();
      await this.#world.pause(PAUSE_MS_MAX * this.#rng.fraction());
    }
  }

  async #write(): Promise<void> {
    const present = [...this.#keys].filter(([, state]) => state === "present");
    const [doomed] = present[this.#rng.below(3 * present.length + 1)] ?? [];
    const key = doomed ?? this.#anyKey(pickOf(this.#rng, PREFIXES));
    const isPut = doomed === undefined;
    if (isPut && this.#keys.has(key)) return;
    this.#keys.set(key, isPut ? "being put" : "being deleted");
    const context = isPut ? undefined : await this.#contextOf(key);
    const content = { value: utf8(key), contentType: undefined, contentEncoding: undefined };
    const written = await this.#send((operations) =>
      operations.write({
        bucket: BUCKET,
        key: parseKey(utf8(key)),
        content: isPut ? content : undefined,
        w: undefined,
        timeoutMs: undefined,
        durability: undefined,
        ttlSeconds: undefined,
        writeId: undefined,
        context,
        attempt: 1,
      }),
    );
    if (written !== undefined) this.#keys.set(key, isPut ? "present" : "deleted");
  }

  async #contextOf(key: string): Promise<string | undefined> {
    if (this.#world.scenario.siblings === undefined) return undefined;
    const request = {
      bucket: BUCKET,
      key: parseKey(utf8(key)),
      r: undefined,
      timeoutMs: undefined,
    };
    const found = await this.#send((operations) => operations.read(request));
    return found?.context;
  }

  #anyKey(prefix: string): string {
    const isInFolder = this.#world.scenario.listsFolders === true && this.#rng.below(4) > 0;
    return `${prefix}${isInFolder ? `${this.#rng.below(FOLDERS)}/` : ""}${this.#rng.below(ITEMS)}`;
  }

  #anyQuery(): Query {
    const query = this.#anyListing();
    if (this.#rng.below(5) > 0) return query;
    return {
      ...query,
      delimiter: undefined,
      withValues: false,
      withMetadata: false,
      countsOnly: true,
    };
  }

  #anyListing(): Query {
    if (this.#world.scenario.listsFolders !== true) {
      const query = this.#anyRange(pickOf(this.#rng, PREFIXES));
      return { ...query, withMetadata: query.withValues !== true };
    }
    const query = this.#anyRange(pickOf(this.#rng, ["", "user/", ...PREFIXES]));
    const delimiter = pickOf(this.#rng, [undefined, "/", "/", "1/"]);
    return { ...query, delimiter, withMetadata: !query.withValues && this.#rng.below(4) === 0 };
  }

  #anyRange(prefix: string): Query {
    const known = [...this.#keys.keys()].filter((key) => key.startsWith(prefix));
    const bound = (): string => known[this.#rng.below(known.length + 1)] ?? this.#anyKey(prefix);
    const [low, high] = [bound(), bound()].toSorted();
    return {
      prefix,
      start: pickOf(this.#rng, [undefined, undefined, low]),
      end: pickOf(this.#rng, [undefined, undefined, high]),
      reverse: pickOf(this.#rng, [false, true]),
      limit: pickOf(this.#rng, [3, 10, ITEMS]),
      withValues: pickOf(this.#rng, [false, false, false, true]),
    };
  }

  /** Small queues can reject a request even in a healthy cluster. */
  async #readEventually(query: Query): Promise<boolean> {
    for (let attempt = 0; attempt < LAST_ATTEMPTS_MAX; attempt++) {
      if (await this.#read(query)) return true;
      await this.#world.pause(PAUSE_MS_MAX);
    }
    return false;
  }

  /** Reads each page through any node. @returns whether all pages were read */
  async #read(query: Query): Promise<boolean> {
    const before = new Map(this.#keys);
    const [start, end] = [query.start, query.end].map((key) =>
      key === undefined ? undefined : parseKey(utf8(key)),
    );
    const range = {
      ...query,
      bucket: BUCKET,
      prefix: utf8(query.prefix),
      start,
      end,
      delimiter: query.delimiter === undefined ? undefined : utf8(query.delimiter),
    };
    const listed: string[] = [];
    let cursor: string | undefined;
    let count = 0;
    do {
      const request = { ...range, cursor, r: undefined, timeoutMs: undefined };
      const page = await this.#send((operations) => operations.list(request));
      if (page === undefined) return false;
      listed.push(...namesOf(page, query));
      count += page.count ?? 0;
      ({ cursor } = page);
    } while (cursor !== undefined && listed.length <= this.#keys.size);
    this.#evidence.examine();
    const found = query.countsOnly === true ? count : listed;
    for (const problem of problemsOf(query, found, { before, after: this.#keys })) {
      this.#evidence.violation(query.prefix, [], () => `${JSON.stringify(query)} ${problem}.`);
    }
    if (listed.length > 1) this.#count(query);
    return true;
  }

  #count({ delimiter, reverse }: Query): void {
    const { now, sometimes } = this.#world;
    const kind = delimiter === undefined ? "range read" : "listing of folders";
    const state = `a ${reverse ? "reverse" : "forward"} ${kind} was checked`;
    sometimes.note(state);
    if (now.clusterConfig.layout.transfer !== undefined)
      sometimes.note(`${state} while partitions moved`);
  }

  /** @returns undefined if the request fails or has no response */
  async #send<T>(request: (operations: Operations) => Promise<T>): Promise<T | undefined> {
    const serving = this.#world.machines.filter((it) => it.isServing);
    const operations = serving[this.#rng.below(Math.max(1, serving.length))]?.operations;
    if (operations === undefined) return undefined;
    try {
      return await Promise.race([
        request(operations),
        this.#world.pause(RESPONSE_MS_MAX).then(() => undefined),
      ]);
    } catch (error) {
      if (error instanceof KvError) return undefined;
      throw error;
    }
  }
}

/** The keys and folders of a page in one sequence. A folder has a NUL appended, which keeps its place in the order. */
function namesOf({ keys, folders = [] }: ListResult, { reverse }: Query): readonly string[] {
  const names = keys.map((key) => utf8Text(key) ?? "");
  if (folders.length === 0) return names;
  const sorted = [...names, ...folders.map((folder) => `${utf8Text(folder)}\0`)].toSorted();
  return reverse ? sorted.toReversed() : sorted;
}

function* problemsOf(
  { prefix, delimiter, start = "", end, reverse }: Query,
  listed: readonly string[] | number,
  { before, after }: Record<"before" | "after", ReadonlyMap<string, KeyState>>,
): Iterable<string> {
  const isSelected = (key: string): boolean =>
    key.startsWith(prefix) && key >= start && (end === undefined || key < end);
  const selected = [...after.keys()].filter(isSelected);
  const possible = selected.filter((key) => before.get(key) !== "deleted");
  const certain = selected.filter(
    (key) => before.get(key) === "present" && after.get(key) === "present",
  );
  if (typeof listed === "number") {
    if (listed < certain.length || listed > possible.length)
      yield `counts ${listed} keys instead of ${certain.length} to ${possible.length}`;
    return;
  }
  const sorted = [...new Set(listed)].toSorted();
  if (listed.join() !== (reverse ? sorted.toReversed() : sorted).join())
    yield `is out of order: ${listed.join()}`;
  const nameOf = (key: string): string => {
    const at = delimiter === undefined ? -1 : key.indexOf(delimiter, prefix.length);
    return at < 0 ? key : `${key.slice(0, at)}${delimiter}\0`;
  };
  const allowed = new Set(possible.map(nameOf));
  for (const name of listed) {
    if (!allowed.has(name)) yield `lists ${name}, which is deleted or not in the range`;
  }
  for (const key of certain) if (!listed.includes(nameOf(key))) yield `misses ${key}`;
}
