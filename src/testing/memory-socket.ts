import { Buffer } from "node:buffer";
import { Socket } from "node:net";
import type { Timer } from "../ports/clock.ts";

/** Bytes, or TCP's FIN or RST. */
export type Segment = Uint8Array | "end" | "reset";

/** @param done given with bytes, and called when there is room for more */
export type Send = (segment: Segment, done?: () => void) => void;

interface Timers {
  after(ms: number, action: () => void): Timer;
}

/** One end of a TCP connection without a file descriptor. Whoever creates it carries its segments, or loses them. */
export class MemorySocket extends Socket {
  override readonly remoteAddress = "127.0.0.1";
  override bytesRead = 0;
  override connecting = false;
  override timeout = 0;
  readonly #timers: Timers;
  readonly #send: Send;
  #hasSentLast = false;
  #idleTimer: Timer | undefined;

  constructor(timers: Timers, send: Send) {
    super();
    this.#timers = timers;
    this.#send = send;
  }

  receive(segment: Segment): void {
    if (this.destroyed) {
      if (typeof segment !== "string") this.#send("reset");
    } else if (segment === "end") this.push(null);
    else if (segment === "reset") {
      this.#hasSentLast = true;
      this.destroy(Object.assign(new Error("read ECONNRESET"), { code: "ECONNRESET" }));
    } else {
      this.bytesRead += segment.length;
      this.setTimeout(this.timeout);
      this.push(segment);
    }
  }

  override _read(): void {}

  override _write(chunk: string | Uint8Array, encoding: BufferEncoding, done: () => void): void {
    this._writev([{ chunk, encoding }], done);
  }

  override _writev(
    chunks: { chunk: string | Uint8Array; encoding: BufferEncoding }[],
    done: () => void,
  ): void {
    const bytes = Buffer.concat(
      chunks.map(({ chunk, encoding }) =>
        typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk,
      ),
    );
    this.setTimeout(this.timeout);
    if (bytes.length === 0) done();
    else this.#send(bytes, done);
  }

  override _final(done: () => void): void {
    this.#sendLast("end");
    done();
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    this.#idleTimer?.cancel();
    this.#sendLast("end");
    super._destroy(error, done);
  }

  override resetAndDestroy(): this {
    this.#sendLast("reset");
    return this.destroy();
  }

  override setTimeout(ms: number, onTimeout?: () => void): this {
    this.timeout = ms;
    this.#idleTimer?.cancel();
    if (ms > 0 && !this.destroyed)
      this.#idleTimer = this.#timers.after(ms, () => this.emit("timeout"));
    return onTimeout === undefined ? this : this.once("timeout", onTimeout);
  }

  override ref(): this {
    return this;
  }

  override unref(): this {
    return this;
  }

  #sendLast(segment: "end" | "reset"): void {
    if (!this.#hasSentLast) this.#send(segment);
    this.#hasSentLast = true;
  }
}
