/**
 * Unary gRPC calls over HTTP/2 (RFC 9113), for load generation. `@grpc/grpc-js` and `node:http2` spend more CPU
 * time on a call than etcd does, and so would measure themselves.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";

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
const READ_BYTES = 65_536;
const EMPTY = Buffer.alloc(0);

/** The index of the newest entry in an HPACK dynamic table (RFC 7541). */
const NEWEST_INDEX = 62;
/** A dynamic table has 4,096 bytes, and an entry takes at least 32. */
const TABLE_ENTRIES_MAX = 128;
/** Nothing is Huffman-decoded: the one name that matters is recognised in both of its forms. */
const GRPC_STATUS = new Set(["grpc-status", "\x9a\xca\xc8\xb2\x12\x34\xda\x8f"]);

/** One kind of call, which can be sent any number of times. */
export interface Request {
  readonly method: string;
  readonly message: Buffer;
  /** Checks the response message, which lies in `bytes` from `start` to `end`. */
  readonly accepts: (bytes: Buffer, start: number, end: number) => boolean;
}

/** `failure` is undefined if the response was accepted and had `grpc-status` 0. `now` is from `performance.now()`. */
type OnEnd = (failure: string | undefined, now: number) => void;

interface Call {
  readonly request: Request;
  readonly onEnd: OnEnd;
  isAccepted: boolean;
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
  /** The start of a frame whose rest has not arrived. */
  #partial: Buffer = Buffer.alloc(0);
  /** When the bytes that are being parsed arrived. */
  #receivedAt: number | undefined;

  private constructor(url: URL, ca: string | undefined) {
    const { hostname, port, host } = url;
    this.#requestHeaders = new HeaderEncoder(url);
    const buffer = Buffer.alloc(READ_BYTES);
    const onread = {
      buffer,
      callback: (length: number) => this.#receive(buffer.subarray(0, length)),
    };
    const options = { host: hostname, port: Number(port), onread };
    this.#socket =
      ca === undefined ? connect(options) : connectTls({ ...options, ca, ALPNProtocols: ["h2"] });
    this.#socket.setNoDelay();
    this.#socket.on("error", (error) => this.#fail(error.message));
    this.#socket.on("close", () => this.#fail(`the connection to ${host} has closed`));
    this.#socket.write(PREFACE);
    const setting = Buffer.from([0, SETTING_INITIAL_WINDOW, ...uint32(RECEIVE_WINDOW_BYTES)]);
    this.#sendControl(FRAME.settings, 0, setting);
    this.#sendControl(FRAME.window, 0, uint32(RECEIVE_WINDOW_BYTES));
  }

  /** @param ca the CA certificate for an `https` URL */
  static async open(url: string, ca?: string): Promise<GrpcConnection> {
    const connection = new GrpcConnection(new URL(url), ca);
    await once(connection.#socket, ca === undefined ? "connect" : "secureConnect");
    return connection;
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed;
  }

  /** The connection must be open. Calls that are made together share a write. */
  call(request: Request, onEnd: OnEnd): void {
    if (request.message.length > REQUEST_BYTES_MAX)
      throw new Error(`a request has at most ${REQUEST_BYTES_MAX} bytes`);
    const waiting = this.#unsent.push({ request, onEnd, isAccepted: false });
    if (waiting === 1 && this.#receivedAt === undefined) queueMicrotask(() => this.#flush());
  }

  close(): void {
    this.#socket.destroy();
  }

  #flush(): void {
    const blocks: Buffer[] = [];
    let total = 0;
    for (const { request } of this.#unsent) {
      const bytes = PREFIX_BYTES + request.message.length;
      if (bytes > this.#sendWindow) break;
      this.#sendWindow -= bytes;
      const block = this.#requestHeaders.encode(request.method);
      blocks.push(block);
      total += 2 * FRAME_HEADER_BYTES + block.length + bytes;
    }
    if (total === 0) return;
    const out = Buffer.allocUnsafe(total);
    let at = 0;
    for (const [nth, call] of this.#unsent.splice(0, blocks.length).entries()) {
      const { message } = call.request;
      const block = blocks[nth] ?? EMPTY;
      const stream = this.#nextStream;
      this.#nextStream += 2;
      this.#streams.set(stream, call);
      at = writeFrameHeader(out, at, [block.length, FRAME.headers, FLAG.endHeaders, stream]);
      out.set(block, at);
      const bytes = PREFIX_BYTES + message.length;
      at = writeFrameHeader(out, at + block.length, [bytes, FRAME.data, FLAG.endStream, stream]);
      out[at] = 0;
      out.set(message, out.writeUInt32BE(message.length, at + 1));
      at += bytes;
    }
    this.#socket.write(out);
  }

  #sendControl(type: number, flags: number, payload: Buffer): void {
    const header = Buffer.alloc(FRAME_HEADER_BYTES);
    writeFrameHeader(header, 0, [payload.length, type, flags, 0]);
    this.#socket.write(Buffer.concat([header, payload]));
  }

  /** The socket reuses `chunk`. @returns true, so that it keeps reading */
  #receive(chunk: Buffer): boolean {
    this.#receivedAt = performance.now();
    const bytes = this.#partial.length === 0 ? chunk : Buffer.concat([this.#partial, chunk]);
    let at = 0;
    while (at + FRAME_HEADER_BYTES <= bytes.length) {
      const end = at + FRAME_HEADER_BYTES + (bytes.readUInt32BE(at) >>> 8);
      if (end > bytes.length) break;
      this.#onFrame(bytes, at, end);
      at = end;
    }
    this.#partial = at === bytes.length ? EMPTY : Buffer.from(bytes.subarray(at));
    if (this.#receivedBytes > RECEIVE_WINDOW_BYTES / 2) {
      this.#sendControl(FRAME.window, 0, uint32(this.#receivedBytes));
      this.#receivedBytes = 0;
    }
    this.#receivedAt = undefined;
    this.#flush();
    return true;
  }

  #onFrame(bytes: Buffer, at: number, end: number): void {
    const type = bytes[at + 3];
    const flags = bytes[at + 4] ?? 0;
    const stream = bytes.readUInt32BE(at + 5);
    const start = at + FRAME_HEADER_BYTES;
    if (stream === 0) return this.#onConnectionFrame(type, flags, bytes.subarray(start, end));
    // Every header block is decoded, because each may add to the dynamic table.
    const status =
      type === FRAME.headers ? this.#responseHeaders.statusIn(bytes, start, end) : undefined;
    if (type === FRAME.data) this.#receivedBytes += end - start;
    if (type !== FRAME.data && type !== FRAME.reset && (flags & FLAG.endStream) === 0) return;
    const call = this.#streams.get(stream);
    if (call === undefined) return;
    if (type === FRAME.data) {
      // A server sends a small message in one frame. A part of one would not be accepted.
      call.isAccepted = call.request.accepts(bytes, start + PREFIX_BYTES, end);
      return;
    }
    this.#streams.delete(stream);
    call.onEnd(failureOf(call, status), this.#receivedAt ?? 0);
  }

  #onConnectionFrame(type: number | undefined, flags: number, payload: Buffer): void {
    const needsAck = (flags & FLAG.ack) === 0;
    if (type === FRAME.window) this.#sendWindow += payload.readUInt32BE(0);
    else if (type === FRAME.ping && needsAck) this.#sendControl(type, FLAG.ack, payload);
    else if (type === FRAME.settings && needsAck) this.#sendControl(type, FLAG.ack, EMPTY);
    else if (type === FRAME.goAway) this.#fail(`the server sent GOAWAY ${payload.readUInt32BE(4)}`);
  }

  #fail(why: string): void {
    this.#socket.destroy();
    const calls = [...this.#unsent.splice(0), ...this.#streams.values()];
    this.#streams.clear();
    for (const { onEnd } of calls) onEnd(why, performance.now());
  }
}

function failureOf({ request, isAccepted }: Call, status: string | undefined): string | undefined {
  if (status !== "0") return `${request.method} failed with grpc-status ${status ?? "(none)"}`;
  return isAccepted ? undefined : `${request.method} returned an unexpected response`;
}

/** Sends each header once and then its index, as gRPC libraries do. A few methods never fill the dynamic table. */
class HeaderEncoder {
  readonly #url: URL;
  /** Oldest first. */
  readonly #table: string[] = [];
  readonly #blocks = new Map<string, Buffer>();

  constructor(url: URL) {
    this.#url = url;
  }

  encode(method: string): Buffer {
    const known = this.#blocks.get(method);
    if (known !== undefined) return known;
    const entries = this.#table.length;
    const block = Buffer.from([
      0x83, // :method POST
      this.#url.protocol === "https:" ? 0x87 : 0x86, // :scheme
      ...this.#field(":path", method),
      ...this.#field(":authority", this.#url.host),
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

  statusIn(block: Buffer, start: number, end: number): string | undefined {
    let status: string | undefined;
    for (this.#at = start; this.#at < end;) {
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
    const prefixMax = (1 << bits) - 1;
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
  target.writeUInt32BE((header[0] << 8) | header[1], at);
  target[at + 4] = header[2];
  return target.writeUInt32BE(header[3], at + 5);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
