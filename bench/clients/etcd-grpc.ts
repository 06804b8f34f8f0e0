/**
 * A load generator for etcd's own gRPC port. It shares the cores with etcd, so it encodes the requests of its key set in
 * advance and uses no promise per call. The field numbers are those of `etcdserverpb/rpc.proto`.
 */
import { createHistogram } from "node:perf_hooks";
import { randomKeyIndexes, keyName, newKeys, type KeySet } from "../load/keys.ts";
import { CONNECTIONS, type Load, type LoadResult } from "../load/load.ts";
import { resultOf } from "../load/loops.ts";
import { GrpcConnection, type Request } from "./grpc.ts";
import { valueOf } from "./store.ts";

const KV = "/etcdserverpb.KV";
const [PUT, RANGE, TXN] = [`${KV}/Put`, `${KV}/Range`, `${KV}/Txn`];
/** `Compare.target = VALUE`. The default of `Compare.result` is `EQUAL`. */
const COMPARES_VALUE = "\x10\x03";
const TXN_KEYS = 3;

export interface EtcdGrpcOptions {
  /** One connection each. They share the calls in flight equally. */
  readonly urls: readonly string[];
  readonly ca?: string | undefined;
  readonly keySet: KeySet;
  /** A `Txn` compares the values of three keys and puts them. It needs a filled key set. */
  readonly write: "Put" | "Txn";
}

export class EtcdGrpc {
  readonly #connections: readonly GrpcConnection[];
  readonly #keySet: KeySet;
  /** By the index of the key. */
  readonly #reads: readonly Request[];
  readonly #writes: readonly Request[];
  readonly #onFailure: (why: string) => void;

  private constructor(
    connections: readonly GrpcConnection[],
    { keySet, write }: EtcdGrpcOptions,
    onFailure: (why: string) => void,
  ) {
    this.#connections = connections;
    this.#keySet = keySet;
    this.#onFailure = onFailure;
    const keys = Array.from({ length: keySet.count }, (_, index) => keyName(keySet, index));
    const stride = Math.floor(keySet.count / TXN_KEYS);
    const spreadFrom = (first: number): readonly string[] =>
      Array.from({ length: TXN_KEYS }, (_, nth) =>
        keyName(keySet, (first + nth * stride) % keySet.count),
      );
    this.#reads = keys.map(range);
    this.#writes = keys.map((key, index) => (write === "Put" ? put(key) : txn(spreadFrom(index))));
  }

  static async open(options: EtcdGrpcOptions, onFailure: (why: string) => void): Promise<EtcdGrpc> {
    const connections = await Promise.all(
      options.urls.map((url) => GrpcConnection.open(url, options.ca)),
    );
    return new EtcdGrpc(connections, options, onFailure);
  }

  /** Writes every key once. */
  async fill(): Promise<void> {
    let next = 0;
    const { errors } = await this.#closedLoop(CONNECTIONS, () => this.#writes[next++]);
    if (errors > 0) throw new Error(`etcd did not store ${errors} keys`);
  }

  drive(load: Omit<Load, "target" | "keySet">): Promise<LoadResult> {
    const next = this.#requestsOf(load);
    const end = performance.now() + load.seconds * 1_000;
    return this.#closedLoop(load.connections ?? CONNECTIONS, (now) =>
      now < end ? next() : undefined,
    );
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  #requestsOf({ keys, getShare }: Pick<Load, "keys" | "getShare">): () => Request | undefined {
    if (keys === "new") {
      const nextKey = newKeys();
      return () => put(nextKey());
    }
    const draws = randomKeyIndexes(keys, this.#keySet);
    return () => {
      const requests = Math.random() < getShare ? this.#reads : this.#writes;
      return requests[draws[Math.floor(Math.random() * draws.length)] ?? 0];
    };
  }

  async #closedLoop(
    inFlight: number,
    next: (now: number) => Request | undefined,
  ): Promise<LoadResult> {
    const histogram = createHistogram();
    let [requests, errors] = [0, 0];
    const cpuBefore = process.cpuUsage();
    const began = performance.now();
    const loop = (connection: GrpcConnection | undefined, done: () => void): void => {
      let sentAt = began;
      const send = (): void => {
        const request = connection?.isOpen === true ? next(sentAt) : undefined;
        if (request === undefined) return done();
        requests += 1;
        connection?.call(request, onEnd);
      };
      const onEnd = (failure: string | undefined, now: number): void => {
        histogram.record(Math.max(1, Math.round((now - sentAt) * 1_000)));
        sentAt = now;
        if (failure !== undefined && errors++ === 0) this.#onFailure(failure);
        send();
      };
      send();
    };
    const all = this.#connections;
    if (!all.every(({ isOpen }) => isOpen)) throw new Error("etcd has closed a connection");
    await Promise.all(
      Array.from(
        { length: inFlight },
        (_, nth) => new Promise<void>((done) => loop(all[nth % all.length], done)),
      ),
    );
    const seconds = (performance.now() - began) / 1_000;
    const { user, system } = process.cpuUsage(cpuBefore);
    const result = resultOf(histogram, { requests, seconds, errors });
    return { driver: "own closed loop", ...result, clientCpuSeconds: (user + system) / 1e6 };
  }
}

/** A linearizable read, which is etcd's default. It must return the key's value. */
function range(key: string): Request {
  const expected = Buffer.from(valueOf(key));
  // The response ends with the value and the two bytes of `count: 1`.
  const accepts = (bytes: Buffer, _: number, end: number): boolean => {
    const start = end - 2 - expected.length;
    for (let at = 0; at < expected.length; at++)
      if (bytes[start + at] !== expected[at]) return false;
    return true;
  };
  return { method: RANGE, message: Buffer.from(field(1, key), "latin1"), accepts };
}

function put(key: string): Request {
  return { method: PUT, message: Buffer.from(pairOf(key), "latin1"), accepts: () => true };
}

function txn(keys: readonly string[]): Request {
  const compares = keys.map((key) =>
    field(1, COMPARES_VALUE + field(3, key) + field(7, valueOf(key))),
  );
  const puts = keys.map((key) => field(2, field(2, pairOf(key))));
  return {
    method: TXN,
    message: Buffer.from([...compares, ...puts].join(""), "latin1"),
    // `succeeded` follows the header, whose length takes one byte. Protocol Buffers omit it when it is false.
    accepts(bytes, start, end) {
      const afterHeader = start + 2 + bytes.readUInt8(start + 1);
      return afterHeader < end && bytes[afterHeader] === 0x10;
    },
  };
}

function pairOf(key: string): string {
  return field(1, key) + field(2, valueOf(key));
}

/** A length-delimited field, with one character for each byte. */
function field(number: number, bytes: string): string {
  let head = String.fromCharCode((number << 3) | 2);
  let length = bytes.length;
  for (; length >= 0x80; length >>>= 7) head += String.fromCharCode(0x80 | (length & 0x7f));
  return head + String.fromCharCode(length) + bytes;
}
