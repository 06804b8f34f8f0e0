/**
 * Unary gRPC calls over cleartext HTTP/2 (RFC 9113), for load generation. `@grpc/grpc-js` and `node:http2` spend more CPU
 * time on a call than etcd does, and so would measure themselves.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME = {
  data: 0,
  headers: 1,
  reset: 3,
  settings: 4,
  ping: 6,
  goAway: 7,
  window: 8,
} as const;
const FLAG = { endStream: 1, ack: 1, endHeaders: 4 } as const;
const FRAME_HEADER_BYTES = 9;
/** A gRPC message begins with a compression flag and its length. */
const PREFIX_BYTES = 5;
/** A request is one DATA frame, of the size that every server accepts. */
const REQUEST_BYTES_MAX = 16_384 - PREFIX_BYTES;
const INITIAL_WINDOW_BYTES = 65_535;
const RECEIVE_WINDOW_BYTES = 2 ** 30;
const SETTING_INITIAL_WINDOW = 4;

/** The index of the newest entry in an HPACK dynamic table (RFC 7541). */
const NEWEST_INDEX = 62;
/** A dynamic table has 4,096 bytes, and an entry takes at least 32. */
const TABLE_ENTRIES_MAX = 128;
/** Nothing is Huffman-decoded: the one name that matters is recognised in both of its forms. */
const GRPC_STATUS = new Set(["grpc-status", "\x9a\xca\xc8\xb2\x12\x34\xda\x8f"]);

interface Call {
  readonly method: string;
  readonly request: Buffer;
  readonly response: Buffer[];
  readonly resolve: (response: Buffer) => void;
  readonly reject: (error: Error) => void;
}

export class GrpcConnection {
  readonly #socket: Socket;
  readonly #requestHeaders: HeaderEncoder;
  readonly #responseHeaders = new StatusDecoder();
  /** Calls that wait for the next write, or for the server's flow control. The caller's concurrency limits them. */
  readonly #unsent: Call[] = [];
  readonly #streams = new Map<number, Call>();
  #nextStream = 1;
  #sendWindow = INITIAL_WINDOW_BYTES;
  #receivedBytes = 0;
  #partial: Buffer = Buffer.alloc(0);
  #failure: Error | undefined;

  private constructor(socket: Socket, authority: string) {
    this.#socket = socket;
    this.#requestHeaders = new HeaderEncoder(authority);
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("error", (error) => this.#fail(error));
    socket.on("close", () => this.#fail(new Error(`the connection to ${authority} has closed`)));
    socket.write(PREFACE);
    const setting = Buffer.from([0, SETTING_INITIAL_WINDOW, ...uint32(RECEIVE_WINDOW_BYTES)]);
    this.#sendControl(FRAME.settings, 0, setting);
    this.#sendControl(FRAME.window, 0, uint32(RECEIVE_WINDOW_BYTES));
  }

  static async open(url: string): Promise<GrpcConnection> {
    const { hostname, port, host } = new URL(url);
    const socket = connect({ host: hostname, port: Number(port), noDelay: true });
    await once(socket, "connect");
    return new GrpcConnection(socket, host);
  }

  /** Takes and returns encoded messages. Rejects unless the response ends with `grpc-status` 0. */
  call(method: string, request: Buffer): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) throw this.#failure;
      if (request.length > REQUEST_BYTES_MAX)
        throw new Error(`a request has at most ${REQUEST_BYTES_MAX} bytes, not ${request.length}`);
      const waiting = this.#unsent.push({ method, request, response: [], resolve, reject });
      // The calls of one turn of the event loop share a write.
      if (waiting === 1) setImmediate(() => this.#flush());
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #flush(): void {
    const frames: Buffer[] = [];
    for (const call of this.#unsent) {
      const bytes = PREFIX_BYTES + call.request.length;
      if (bytes > this.#sendWindow) break;
      this.#sendWindow -= bytes;
      const stream = this.#nextStream;
      this.#nextStream += 2;
      this.#streams.set(stream, call);
      const block = this.#requestHeaders.encode(call.method);
      const both = Buffer.allocUnsafe(2 * FRAME_HEADER_BYTES + block.length + bytes);
      let at = writeFrameHeader(both, 0, [block.length, FRAME.headers, FLAG.endHeaders, stream]);
      both.set(block, at);
      at = writeFrameHeader(both, at + block.length, [bytes, FRAME.data, FLAG.endStream, stream]);
      both.set(call.request, both.writeUInt32BE(call.request.length, both.writeUInt8(0, at)));
      frames.push(both);
    }
    this.#unsent.splice(0, frames.length);
    if (frames.length > 0) this.#socket.write(Buffer.concat(frames));
  }

  #sendControl(type: number, flags: number, payload: Buffer): void {
    const header = Buffer.alloc(FRAME_HEADER_BYTES);
    writeFrameHeader(header, 0, [payload.length, type, flags, 0]);
    this.#socket.write(Buffer.concat([header, payload]));
  }

  #receive(chunk: Buffer): void {
    const bytes = this.#partial.length === 0 ? chunk : Buffer.concat([this.#partial, chunk]);
    let at = 0;
    while (at + FRAME_HEADER_BYTES <= bytes.length) {
      const end = at + FRAME_HEADER_BYTES + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      const payload = bytes.subarray(at + FRAME_HEADER_BYTES, end);
      const stream = bytes.readUInt32BE(at + 5);
      const type = bytes.readUInt8(at + 3);
      const flags = bytes.readUInt8(at + 4);
      if (stream === 0) this.#onConnectionFrame(type, flags, payload);
      else this.#onStreamFrame(stream, type, flags, payload);
      at = end;
    }
    this.#partial = bytes.subarray(at);
    if (this.#receivedBytes > RECEIVE_WINDOW_BYTES / 2) {
      this.#sendControl(FRAME.window, 0, uint32(this.#receivedBytes));
      this.#receivedBytes = 0;
    }
  }

  #onConnectionFrame(type: number, flags: number, payload: Buffer): void {
    const needsAck = (flags & FLAG.ack) === 0;
    if (type === FRAME.window) {
      this.#sendWindow += payload.readUInt32BE(0);
      this.#flush();
    } else if (type === FRAME.ping && needsAck) this.#sendControl(type, FLAG.ack, payload);
    else if (type === FRAME.settings && needsAck)
      this.#sendControl(type, FLAG.ack, Buffer.alloc(0));
    else if (type === FRAME.goAway)
      this.#fail(new Error(`the server sent GOAWAY ${payload.readUInt32BE(4)}`));
  }

  #onStreamFrame(stream: number, type: number, flags: number, payload: Buffer): void {
    // Every header block is decoded, because each may add to the dynamic table.
    const status = type === FRAME.headers ? this.#responseHeaders.statusIn(payload) : undefined;
    if (type === FRAME.data) this.#receivedBytes += payload.length;
    const call = this.#streams.get(stream);
    if (call === undefined) return;
    if (type === FRAME.data) call.response.push(payload);
    if (type !== FRAME.reset && (flags & FLAG.endStream) === 0) return;
    this.#streams.delete(stream);
    if (status === "0") call.resolve(Buffer.concat(call.response).subarray(PREFIX_BYTES));
    else call.reject(new Error(`${call.method} failed with grpc-status ${status ?? "(none)"}`));
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const call of [...this.#unsent.splice(0), ...this.#streams.values()]) call.reject(error);
    this.#streams.clear();
    this.#socket.destroy();
  }
}

/** Sends each header once and then its index, as gRPC libraries do. A few methods never fill the dynamic table. */
class HeaderEncoder {
  readonly #authority: string;
  /** Oldest first. */
  readonly #table: string[] = [];
  readonly #blocks = new Map<string, Buffer>();

  constructor(authority: string) {
    this.#authority = authority;
  }

  encode(method: string): Buffer {
    const known = this.#blocks.get(method);
    if (known !== undefined) return known;
    const entries = this.#table.length;
    const block = Buffer.from([
      0x83, // :method POST
      0x86, // :scheme http
      ...this.#field(":path", method),
      ...this.#field(":authority", this.#authority),
      ...this.#field("content-type", "application/grpc"),
      ...this.#field("te", "trailers"),
    ]);
    // A new entry changes the indices of all others.
    if (this.#table.length > entries) this.#blocks.clear();
    else this.#blocks.set(method, block);
    return block;
  }

  #field(name: string, value: string): readonly number[] {
    const at = this.#table.indexOf(`${name} ${value}`);
    if (at >= 0) return [0x80 | (NEWEST_INDEX + this.#table.length - 1 - at)];
    this.#table.push(`${name} ${value}`);
    return [0x40, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value)];
  }
}

/** Follows the server's dynamic table far enough to find `grpc-status`. */
class StatusDecoder {
  /** Newest first: the value of a `grpc-status` entry, and undefined for any other. */
  readonly #table: (string | undefined)[] = [];
  #at = 0;

  statusIn(block: Buffer): string | undefined {
    let status: string | undefined;
    for (this.#at = 0; this.#at < block.length;) {
      const kind = block.readUInt8(this.#at);
      if (kind >= 0x80) status = this.#entry(this.#integer(block, 7)) ?? status;
      else if (kind >= 0x40) {
        const value = this.#literal(block, 6);
        if (this.#table.unshift(value) > TABLE_ENTRIES_MAX) this.#table.pop();
        status = value ?? status;
      } else if (kind >= 0x20) this.#integer(block, 5);
      else status = this.#literal(block, 4) ?? status;
    }
    return status;
  }

  #entry(index: number): string | undefined {
    return index < NEWEST_INDEX ? undefined : this.#table[index - NEWEST_INDEX];
  }

  #literal(block: Buffer, indexBits: number): string | undefined {
    const index = this.#integer(block, indexBits);
    const isStatus =
      index === 0 ? GRPC_STATUS.has(this.#string(block)) : this.#entry(index) !== undefined;
    const value = this.#string(block);
    return isStatus ? value : undefined;
  }

  #string(block: Buffer): string {
    const length = this.#integer(block, 7);
    return block.toString("latin1", this.#at, (this.#at += length));
  }

  #integer(block: Buffer, bits: number): number {
    const prefixMax = 2 ** bits - 1;
    let value = block.readUInt8(this.#at++) & prefixMax;
    for (let shift = 0, more = value === prefixMax; more; shift += 7) {
      const byte = block.readUInt8(this.#at++);
      value += (byte & 0x7f) << shift;
      more = byte >= 0x80;
    }
    return value;
  }
}

/** @returns the offset after the header */
function writeFrameHeader(
  target: Buffer,
  at: number,
  header: readonly [length: number, type: number, flags: number, stream: number],
): number {
  target.writeUIntBE(header[0], at, 3);
  target[at + 3] = header[1];
  target[at + 4] = header[2];
  return target.writeUInt32BE(header[3], at + 5);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
