import { CANONICAL_ID_PREFIX, DERIVED_ID_PREFIX } from "../../../core/attempts/derived-id.ts";
import { idPolicyOf, type IdCircumstances } from "../../../core/attempts/id-policy.ts";
import { compareBytes } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { parseWriteId, type WriteId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { isFinal } from "../../../core/layout/finalisation.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { NodeView } from "../../../ports/node-view.ts";
import type {
  AgreedWriteId,
  BatchItem,
  KeyAddress,
  Operations,
  TransactionOperation,
  WriteIdLookup,
  WriteRequest,
} from "../../../ports/operations.ts";
import { hashOf, meaningOf, meaningOfOperation, verbatimFieldsOf } from "./request-hashes.ts";
import type { RequestHead } from "./request-head.ts";

/** How many writes of a batch have their verbatim ids looked up at once. */
const LOOKUPS_MAX = 64;
/** The first release that derives ids. */
const DERIVED_SINCE = "0.9.0";

/** Our proxy configurations begin their own write id with this, if the request has an `Idempotency-Key`. */
const PROXY_ID_PREFIX = "proxy.";
const NGINX_ID = /^[0-9a-f]{32}$/;
const HAPROXY_ID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const HAPROXY_LAST_HEADERS =
  /,kv-request-id(?:,kv-attempt)?,kv-write-id(?:,kv-attempt|,connection|,forwarded|,x-forwarded-\w+)*$/;

interface Sent {
  readonly request: RequestHead;
  readonly user: string | undefined;
  readonly receivedAt: Instant;
  readonly sentAfter: Instant;
}

interface SentBatch {
  readonly body: Uint8Array;
  /** By position. A denied operation needs no id, but is hashed: the user's permissions may change before a repeat. */
  readonly denials: readonly (KvError | undefined)[];
  readonly timeoutMs: number | undefined;
}

type Ids = Pick<WriteIdLookup, "canonicalId" | "verbatimId">;
type KeyedWrite = Omit<WriteIdLookup, keyof Ids | keyof IdCircumstances>;

interface Modules {
  readonly operations: Pick<Operations, "agreeOnWriteId" | "hasCurrentConfig">;
  readonly view: Pick<NodeView, "clusterConfig" | "upgrade">;
}

/**
 * Derives the write ids that stand for a request's `Idempotency-Key` (docs/design/017-write-ids.md). An id is a hash of
 * the key, the user and the request. So any key is valid, and one that is reused for another request makes another
 * write.
 */
export class IdempotencyKey {
  readonly #request: RequestHead;
  /** The key and the user, with which every hash begins. */
  readonly #scope: readonly unknown[];
  readonly #delayMs: number;
  readonly #modules: Modules;

  private constructor(key: string, sent: Sent, modules: Modules) {
    const { receivedAt, request, sentAfter, user } = sent;
    this.#delayMs = receivedAt - sentAfter;
    this.#request = request;
    this.#scope = [key, user];
    this.#modules = modules;
  }

  /** @returns undefined without that header, or if the request's `KV-Write-Id` takes precedence */
  static of(sent: Sent, modules: Modules): IdempotencyKey | undefined {
    const { headers } = sent.request;
    // The IETF draft puts the key in quotes, and most clients do not.
    const key = headers["idempotency-key"]?.toString().replace(/^"(.*)"$/, "$1");
    if (key === undefined || key === "") return undefined;
    const sentId = headers["kv-write-id"]?.toString();
    const isUsed =
      sentId === undefined ||
      (sentId !== key &&
        isFromProxy(sentId, sent.request) &&
        allNodesDerive(modules.view.clusterConfig));
    return isUsed ? new IdempotencyKey(key, sent, modules) : undefined;
  }

  /** @throws KvError as a write does */
  async idOfWrite(write: WriteRequest): Promise<WriteId> {
    const canonicalId = this.#canonicalId("write", [meaningOf({ ...write, writeId: undefined })]);
    if (!this.#mayBeVerbatim([write])) return canonicalId;
    const verbatimId = this.#verbatimId(write.content?.value);
    return (await this.#agree(write, { canonicalId, verbatimId })).writeId;
  }

  /** @throws KvError as a write does */
  async idOfTransaction(
    operations: readonly TransactionOperation[],
    body: Uint8Array,
    request: Omit<KeyedWrite, keyof KeyAddress>,
  ): Promise<WriteId> {
    const canonicalId = this.#canonicalId("transaction", operations.map(meaningOfOperation));
    const written = operations
      .filter(({ write }) => write !== undefined)
      .toSorted(
        (a, b) =>
          Number(a.bucket > b.bucket) - Number(a.bucket < b.bucket) || compareBytes(a.key, b.key),
      );
    if (!this.#mayBeVerbatim(written)) return canonicalId;
    const ids = { canonicalId, verbatimId: this.#verbatimId(body) };
    const agreements = written.map(({ bucket, key }) =>
      this.#agree({ ...request, bucket, key }, ids, written),
    );
    // One key that has stored an id settles it, even if another cannot tell.
    for (const result of await Promise.allSettled(agreements))
      if (result.status === "fulfilled" && result.value.isStored) return result.value.writeId;
    // Concurrent attempts may agree on different ids at different keys, so the same key decides for all of them.
    const [first] = await Promise.all(agreements);
    return first?.writeId ?? canonicalId;
  }

  /**
   * Gives an id to each write that the parser has left with `DERIVED_ID_PREFIX` and its position. Its
   * canonical id has its rank among the sorted operations instead, so that their order does not matter.
   */
  async withBatchIds(
    parsed: readonly (BatchItem | KvError)[],
    { body, denials, timeoutMs }: SentBatch,
  ): Promise<(BatchItem | KvError)[]> {
    const lacksId = (item: BatchItem, at: number): boolean =>
      item.kind === "write" && item.writeId === `${DERIVED_ID_PREFIX}:${at}`;
    const ranked = parsed
      .flatMap((item, at) => {
        if (item instanceof KvError) return [];
        const meant = lacksId(item, at) ? { ...item, writeId: undefined } : item;
        return { item, at, meaning: meaningOf(meant, item.kind) };
      })
      .toSorted((a, b) => Number(a.meaning > b.meaning) - Number(a.meaning < b.meaning));
    const meanings = ranked.map(({ meaning }) => meaning);
    const canonical = this.#canonicalId("batch", meanings);
    let verbatim: WriteId | undefined;
    const identified = [...parsed];
    const identify = async ([rank, { item, at }]: [number, (typeof ranked)[number]]) => {
      if (item.kind === "read" || !lacksId(item, at) || denials[at] !== undefined) return;
      const canonicalId = parseWriteId(`${canonical}:${rank}`);
      identified[at] = { ...item, writeId: canonicalId };
      if (!this.#mayBeVerbatim([item])) return;
      verbatim ??= this.#verbatimId(body);
      const ids = { canonicalId, verbatimId: parseWriteId(`${verbatim}:${at}`) };
      try {
        const { writeId } = await this.#agree({ ...item, timeoutMs }, ids);
        identified[at] = { ...item, writeId };
      } catch (error) {
        if (!(error instanceof KvError)) throw error;
        identified[at] = error;
      }
    };
    const entries = [...ranked.entries()];
    while (entries.length > 0) await Promise.all(entries.splice(0, LOOKUPS_MAX).map(identify));
    return identified;
  }

  #canonicalId(route: string, meanings: readonly string[]): WriteId {
    return parseWriteId(CANONICAL_ID_PREFIX + hashOf([...this.#scope, route, meanings.toSorted()]));
  }

  #verbatimId(body: Uint8Array | undefined): WriteId {
    const fields = [...this.#scope, ...verbatimFieldsOf(this.#request)];
    return parseWriteId(DERIVED_ID_PREFIX + hashOf(fields, body));
  }

  /** If not, the verbatim id need not be computed, which hashes the request a second time. */
  #mayBeVerbatim(written: readonly KeyAddress[]): boolean {
    const { operations, view } = this.#modules;
    // A node that was cut off may not know of a switch yet. `agreeOnWriteId` waits for the current configuration.
    if (!operations.hasCurrentConfig()) return true;
    const policy = idPolicyOf(view.clusterConfig, this.#circumstances(written), Date.now());
    return policy.mustCheck || policy.preferred === "verbatimId";
  }

  #agree(
    write: KeyedWrite,
    ids: Ids,
    written: readonly KeyAddress[] = [write],
  ): Promise<AgreedWriteId> {
    const lookup = { ...write, ...ids, ...this.#circumstances(written) };
    return this.#modules.operations.agreeOnWriteId(lookup);
  }

  #circumstances(written: readonly KeyAddress[]): IdCircumstances {
    const { view } = this.#modules;
    // They matter only until the first finalisation, and take time to collect.
    const releases = view.clusterConfig.finalisation === undefined ? view.upgrade.releases : [];
    return { buckets: written.map(({ bucket }) => bucket), releases, delayMs: this.#delayMs };
  }
}

/**
 * A proxy's id differs in each of the client's retries. The configurations of 0.8.0 do not mark theirs, but nginx sends
 * its request id as both ids, and HAProxy appends both headers, in lower case, behind all of the client's.
 */
function isFromProxy(writeId: string, { headers, rawHeaders }: RequestHead): boolean {
  if (writeId.startsWith(PROXY_ID_PREFIX)) return true;
  if (writeId === headers["kv-request-id"]) return NGINX_ID.test(writeId);
  const names = rawHeaders.filter((_, at) => at % 2 === 0);
  return HAPROXY_ID.test(writeId) && HAPROXY_LAST_HEADERS.test(names.join());
}

/**
 * False during the upgrade from a release that ignores the header. A proxy may then send one increment to an old node
 * and again to a new one, and it would count twice unless both used the proxy's id.
 */
function allNodesDerive(config: ClusterConfig): boolean {
  const isNewCluster = config.finalisation === undefined;
  return isNewCluster || isFinal(config) || isFinal(config, DERIVED_SINCE);
}
