import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { EMPTY_BYTES, utf8 } from "../../../src/core/encoding/bytes.ts";
import type { Config } from "../../../src/core/config/config.ts";
import type { Introduction } from "../../../src/core/releases/features.ts";
import { parseKey } from "../../../src/core/ids.ts";
import type { NodeId } from "../../../src/core/ids.ts";
import type { ConfigChange } from "../../../src/core/layout/config-change.ts";
import type { ClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import { recordKey } from "../../../src/core/record-key.ts";
import { decodeRecord } from "../../../src/core/version/record.ts";
import type { LwwRecord } from "../../../src/core/version/lww/lww-record.ts";
import type { KvRecord } from "../../../src/core/version/record.ts";
import type { SiblingsRecord } from "../../../src/core/version/siblings/siblings-record.ts";
import type { StrongRecord } from "../../../src/core/version/strong/strong-record.ts";
import { Node } from "../../../src/node/node.ts";
import type { ServedNode } from "../../../src/node/served-node.ts";
import type { MemberView } from "../../../src/ports/node-view.ts";
import { LIST_LIMIT_MAX } from "../../../src/ports/operations.ts";
import type {
  ChangesRequest,
  ChangesResult,
  ExplainRequest,
  ExplainResult,
  ListRequest,
  ListResult,
  ReadRequest,
  ReadResult,
  WriteRequest,
  WriteResult,
} from "../../../src/ports/operations.ts";
import type { Transport } from "../../../src/ports/transport.ts";
import { Machine } from "../../../src/simulation/machine.ts";
import type { MachineModules, MachineOptions, Program } from "../../../src/simulation/machine.ts";
import type { Forgotten } from "./garbage-collected.ts";
import { fullBytes } from "./full-bytes.ts";

interface VirtualNodeModules extends MachineModules {
  readonly document: ClusterConfig;
  /** Hears of all that its disk drops. */
  readonly forgotten: Forgotten;
}

export interface ListOptions extends Partial<Omit<ListRequest, "prefix">> {
  readonly prefix?: string;
}

export interface ChangesOptions extends Partial<Omit<ChangesRequest, "prefix">> {
  readonly prefix?: string;
}

/** A machine with the calls that tests need most. What asks for its node fails while none runs. */
export class VirtualNode extends Machine {
  readonly storageErrors: unknown[] = [];
  /** What its next start runs: the present program, or one of a former release. */
  program: Program = Node;
  /** The document that its next start is given, by default the cluster's; for example from another peer list. */
  toldDocument: ClusterConfig;
  /** Plays a node of release 0.1.0, which says nothing of itself to its peers. */
  isSilent = false;
  /** What it says of itself instead of the truth, to play a node of a later release. */
  pretence: Partial<Introduction> = {};
  readonly #forgotten: Forgotten;

  constructor(options: MachineOptions, { document, forgotten, ...modules }: VirtualNodeModules) {
    super(options, modules);
    this.toldDocument = document;
    this.#forgotten = forgotten;
  }

  async start(options: Partial<Config> = {}): Promise<void> {
    this.disk.onRemoved = (key, bytes) => this.#forgotten.note(key, bytes);
    await this.run((usual, { transport, ...equipment }) =>
      this.program.open(
        { ...usual, ...options },
        {
          ...equipment,
          document: this.toldDocument,
          transport: this.#disguised(transport),
          onStorageError: (error) => this.storageErrors.push(error),
        },
      ),
    );
  }

  /** Has the node say of itself what it pretends to be. */
  #disguised(transport: Transport): Transport {
    const open = transport.open.bind(transport);
    transport.open = ({ introduction, ...events }) => {
      const said = introduction && {
        introduction: (to: NodeId) => ({ ...introduction(to), ...this.pretence }),
      };
      return open({ ...events, ...(!this.isSilent && said) });
    };
    return transport;
  }

  get readOnly(): boolean {
    return this.#running.memberStatus?.readOnly === true;
  }

  /** Brings the metrics up to date, as before a scrape. */
  showState(): void {
    this.#running.showState();
  }

  get operations(): Node["operations"] {
    return this.#running.operations;
  }

  get reports(): Node["reports"] {
    return this.#running.reports;
  }

  endWatches(): void {
    this.#running.endWatches();
  }

  /** Resolves when no operation of a client is in flight here. */
  idle(): Promise<void> {
    return this.#running.idle();
  }

  get resync(): Node["memberStatus"]["resync"] {
    return this.#running.memberStatus?.resync;
  }

  /** False while the node does not run. */
  get isMember(): boolean {
    return this.node !== undefined && this.node.memberStatus?.isMember !== false;
  }

  /** It has partitions to copy, or to drop, before the members can change again. */
  get isTransferring(): boolean {
    return this.#running.memberStatus?.isTransferring === true;
  }

  /** Its node has heard from its cluster, so it can serve clients. */
  get isReady(): boolean {
    return this.node?.isInformed === true;
  }

  get document(): ClusterConfig {
    return this.#running.document;
  }

  change(change: ConfigChange, timeoutMs?: number): Promise<ClusterConfig> {
    return this.#running.change(change, timeoutMs);
  }

  sees(peer: VirtualNode): boolean {
    return this.member(peer).state.kind === "connected";
  }

  member(peer: VirtualNode): MemberView {
    return this.#running.member(peer.id);
  }

  get cutOff(): string | undefined {
    return this.#running.cutOff;
  }

  get clockProblem(): string | undefined {
    return this.#running.clockProblem;
  }

  put(key: string, value: string, request: Partial<WriteRequest> = {}): Promise<WriteResult> {
    const content = { value: utf8(value), contentType: undefined, contentEncoding: undefined };
    return this.#write(key, { content, ...request });
  }

  delete(key: string, request: Partial<WriteRequest> = {}): Promise<WriteResult> {
    return this.#write(key, request);
  }

  get(key: string, request: Partial<ReadRequest> = {}): Promise<ReadResult> {
    return this.operations.read({
      bucket: DEFAULT_BUCKET,
      key: parseKey(utf8(key)),
      r: undefined,
      timeoutMs: undefined,
      ...request,
    });
  }

  /** A page of the keys of the bucket. */
  list({ prefix = "", ...request }: ListOptions = {}): Promise<ListResult> {
    return this.operations.list({
      bucket: DEFAULT_BUCKET,
      prefix: utf8(prefix),
      cursor: undefined,
      limit: LIST_LIMIT_MAX,
      r: undefined,
      timeoutMs: undefined,
      ...request,
    });
  }

  /** What has changed in the bucket. */
  changes({ prefix = "", ...request }: ChangesOptions = {}): Promise<ChangesResult> {
    return this.operations.changes({
      bucket: DEFAULT_BUCKET,
      prefix: utf8(prefix),
      since: undefined,
      limit: LIST_LIMIT_MAX,
      waitMs: 0,
      timeoutMs: undefined,
      withValues: false,
      ...request,
    });
  }

  explain(key: string, request: Partial<ExplainRequest> = {}): Promise<ExplainResult> {
    return this.operations.explain({
      bucket: DEFAULT_BUCKET,
      key: parseKey(utf8(key)),
      timeoutMs: undefined,
      ...request,
    });
  }

  /** What this node's disk holds for the key, past all caches; the bucket is an lww bucket. */
  record(key: string): LwwRecord | undefined {
    const record = this.#record(key);
    if (record !== undefined && record.mode !== "lww") throw new Error("the bucket is not lww");
    return record;
  }

  /** As `record`; the bucket is a siblings bucket. */
  siblings(key: string): SiblingsRecord | undefined {
    const record = this.#record(key);
    if (record !== undefined && record.mode !== "siblings") throw new Error("it keeps no siblings");
    return record;
  }

  /** As `record`; the bucket is a strong one. */
  register(key: string): StrongRecord | undefined {
    const record = this.#record(key);
    if (record !== undefined && record.mode !== "strong") throw new Error("it is no register");
    return record;
  }

  #record(key: string): KvRecord | undefined {
    const address = addressOf(key);
    const bytes = fullBytes(this.disk, address);
    if (bytes === undefined) return undefined;
    const record = decodeRecord(address, bytes);
    if (record.kind !== "record") throw new Error(`${this.id} holds a damaged record of ${key}`);
    return record;
  }

  /** Flips one bit of what this node stores for the key. */
  rot(key: string): void {
    const address = addressOf(key);
    const rotten = Uint8Array.from(this.disk.get(address) ?? EMPTY_BYTES);
    rotten[20] = (rotten[20] ?? 0) ^ 1;
    this.disk.rot(address, rotten);
  }

  get actor(): string {
    const line = this.telemetry.lines.find(({ message }) => message === "node is open");
    return String(line?.fields["actor"]);
  }

  get #running(): ServedNode {
    if (this.node === undefined) throw new Error(`${this.id} does not run`);
    return this.node;
  }

  #write(key: string, request: Partial<WriteRequest>): Promise<WriteResult> {
    return this.operations.write({
      bucket: DEFAULT_BUCKET,
      key: parseKey(utf8(key)),
      content: undefined,
      w: undefined,
      timeoutMs: undefined,
      durability: undefined,
      ttlSeconds: undefined,
      writeId: undefined,
      attempt: 1,
      ...request,
    });
  }
}

/** Where a key of the bucket `default` lives on a disk. */
export function addressOf(key: string): ReturnType<typeof recordKey> {
  return recordKey(DEFAULT_BUCKET, parseKey(utf8(key)));
}
