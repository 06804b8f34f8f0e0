/** etcd's KV service through its own gRPC port. The field numbers are those of `etcdserverpb/rpc.proto`. */
import { GrpcConnection } from "./grpc.ts";
import type { Store } from "./store.ts";

const KV = "/etcdserverpb.KV";
const [PUT, RANGE, TXN] = [`${KV}/Put`, `${KV}/Range`, `${KV}/Txn`];
/** `Compare.target = VALUE`. The default of `Compare.result` is `EQUAL`. */
const COMPARES_VALUE = "\x10\x03";

/** One key of a transaction. */
export interface Swap {
  readonly key: string;
  readonly expected: string;
  readonly value: string;
}

/** Keys and values must be ASCII: messages are assembled as Latin-1 strings, which is cheaper than joining buffers. */
export class EtcdGrpc implements Store {
  readonly #connections: readonly GrpcConnection[];
  #turn = 0;

  private constructor(connections: readonly GrpcConnection[]) {
    this.#connections = connections;
  }

  /** Opens one connection for each entry of `urls`, and uses them in turn. */
  static async open(urls: readonly string[]): Promise<EtcdGrpc> {
    return new EtcdGrpc(await Promise.all(urls.map((url) => GrpcConnection.open(url))));
  }

  /** A linearizable read, which is etcd's default. */
  async get(key: string): Promise<string | undefined> {
    const pair = fieldOf(await this.#call(RANGE, field(1, key)), 2);
    return pair && fieldOf(pair, 5)?.toString("latin1");
  }

  put(key: string, value: string): Promise<unknown> {
    return this.#call(PUT, field(1, key) + field(2, value));
  }

  /** One `Txn` that writes all keys if each has its expected value. @returns whether it wrote them */
  async compareAndPut(swaps: readonly Swap[]): Promise<boolean> {
    let request = "";
    for (const { key, expected, value } of swaps) {
      request += field(1, COMPARES_VALUE + field(3, key) + field(7, expected));
      request += field(2, field(2, field(1, key) + field(2, value)));
    }
    // Protocol Buffers omit `succeeded` when it is false.
    return fieldOf(await this.#call(TXN, request), 2) !== undefined;
  }

  close(): Promise<void> {
    for (const connection of this.#connections) connection.close();
    return Promise.resolve();
  }

  #call(method: string, request: string): Promise<Buffer> {
    const connection = this.#connections[this.#turn++ % this.#connections.length];
    if (connection === undefined) throw new Error("etcd needs at least one URL");
    return connection.call(method, Buffer.from(request, "latin1"));
  }
}

/** A length-delimited field. */
function field(number: number, bytes: string): string {
  let head = String.fromCharCode((number << 3) | 2);
  let length = bytes.length;
  for (; length >= 0x80; length >>>= 7) head += String.fromCharCode(0x80 | (length & 0x7f));
  return head + String.fromCharCode(length) + bytes;
}

/** The bytes of the first field with this number; empty for an integer. etcd's responses have no fixed-width fields. */
function fieldOf(message: Buffer, number: number): Buffer | undefined {
  let at = 0;
  const varint = (): number => {
    for (let value = 0, scale = 1; ; scale *= 0x80) {
      const byte = message.readUInt8(at++);
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  };
  while (at < message.length) {
    const tag = varint();
    const value = varint();
    const length = (tag & 7) === 2 ? value : 0;
    if (tag >>> 3 === number) return message.subarray(at, at + length);
    at += length;
  }
  return undefined;
}
