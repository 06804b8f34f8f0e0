import type { Socket } from "node:net";
import { ByteWriter } from "../../../core/encoding/codec.ts";
import { messageOf } from "../../../core/errors.ts";
import { appendFrame, FrameSplitter } from "../../../core/encoding/frames.ts";

/** So much leaves at once: the peer must not wait while many large values are encoded. */
const GATHER_BYTES_MAX = 256 * 1024;
/** Turns of the event loop for which a frame may wait for others. */
const GATHER_TURNS_MAX = 4;
const SPARE_WRITERS_MAX = 4;
/** A writer that has grown beyond this, in a burst of large values, is not kept for reuse. */
const SPARE_WRITER_BYTES_MAX = 64 * 1024;

/** A frame of more bytes waits until the one before it has left, so that small ones can pass. */
const SMALL_FRAME_BYTES_MAX = 64 * 1024;

interface LargeFrame {
  readonly correlation: number;
  readonly bytes: Uint8Array;
}

interface FrameHandler {
  /** Bytes have arrived, perhaps only a part of a frame. */
  onBytes?(): void;
  onFrame(correlation: number, payload: Uint8Array): void;
  /** Called once, whichever side ended the connection. */
  onClose(reason: string): void;
}

/**
 * Frames over one upgraded socket. Small ones that are appended together leave in one write, and pass the large ones:
 * of those only one at a time is with the operating system, so a heartbeat waits for one value at most, not for all.
 */
export class FrameConnection {
  readonly #socket: Socket;
  readonly #handler: FrameHandler;
  #writer = new ByteWriter();
  /** Writers for reuse, whose bytes the operating system has taken. */
  readonly #hedgeWriters: ByteWriter[] = [];
  /** In order; none of them has begun to leave. */
  #large: LargeFrame[] = [];
  #largeBytes = 0;
  #largeUnderWay = false;
  readonly #splitter: FrameSplitter;
  readonly #pauseAboveBytes: number;
  #flushScheduled = false;
  #paused = false;
  #closed = false;

  /**
   * While `pauseAboveBytes` are queued nothing more is read: a peer that does not take its answers can ask for no more.
   */
  constructor(
    socket: Socket,
    opts: { payloadBytesMax: number; pauseAboveBytes?: number },
    handler: FrameHandler,
  ) {
    this.#pauseAboveBytes = opts.pauseAboveBytes ?? Number.POSITIVE_INFINITY;
    this.#socket = socket;
    this.#handler = handler;
    this.#splitter = new FrameSplitter(opts);
    socket.setTimeout(0);
    socket.setNoDelay(true);
    socket.setKeepAlive(true, 10_000);
    socket.on("data", (chunk: Uint8Array) => this.#receive(chunk));
    socket.on("error", (error) => this.destroy(error.message));
    socket.on("end", () => this.destroy("the peer closed the connection"));
    socket.on("close", () => this.destroy("the connection closed"));
  }

  /** Bytes appended that the operating system has not taken yet. */
  get queuedBytes(): number {
    return this.leavingBytes + this.#largeBytes;
  }

  /** The same without the large frames that wait for their turn. */
  get leavingBytes(): number {
    return this.#writer.length + this.#socket.writableLength;
  }

  get isAmidFrame(): boolean {
    return this.#splitter.isAmidFrame;
  }

  append(correlation: number, encode: (writer: ByteWriter) => void): void {
    if (this.#closed) return;
    const start = this.#writer.length;
    appendFrame(this.#writer, correlation, encode);
    if (this.#writer.length - start > SMALL_FRAME_BYTES_MAX) this.#setAside(correlation, start);
    if (this.#writer.length >= GATHER_BYTES_MAX) this.#write();
    if (!this.#paused && this.queuedBytes >= this.#pauseAboveBytes) {
      this.#paused = true;
      this.#socket.pause();
    }
    if (!this.#flushScheduled) {
      this.#flushScheduled = true;
      setImmediate(() => this.#gather(this.#writer.length, GATHER_TURNS_MAX));
    }
  }

  /** Takes back a large frame. @returns false: it has left, or has begun to, or was never here. */
  withdraw(correlation: number): boolean {
    const at = this.#large.findIndex((frame) => frame.correlation === correlation);
    if (at === -1) return false;
    for (const { bytes } of this.#large.splice(at, 1)) this.#largeBytes -= bytes.length;
    return true;
  }

  /** The frame that begins at `start` in the writer leaves by itself, at once if no other large one is leaving. */
  #setAside(correlation: number, start: number): void {
    const bytes = this.#writer.cut(start);
    this.#large.push({ correlation, bytes });
    this.#largeBytes += bytes.length;
    if (this.#largeUnderWay) return;
    if (this.#writer.length > 0) this.#write();
    this.#sendLarge();
  }

  #sendLarge(): void {
    if (this.#largeUnderWay || this.#closed) return;
    const next = this.#large.shift();
    if (next === undefined) return;
    this.#largeBytes -= next.bytes.length;
    this.#largeUnderWay = true;
    this.#socket.write(next.bytes, (error) => {
      // The connection is about to end. The frames that still wait were never sent, and can be taken back.
      if (error || this.#socket.destroyed) return;
      this.#largeUnderWay = false;
      this.#resume();
      this.#flush();
    });
  }

  /**
   * Puts off the write as long as each turn of the event loop brings more frames, so that they leave
   * together. The turn that brings none costs a lone frame a few microseconds.
   */
  #gather(lengthBefore: number, turnsLeft: number): void {
    if (turnsLeft === 0 || this.#closed) return this.#flush();
    setImmediate(() => {
      const { length } = this.#writer;
      if (length === lengthBefore) this.#flush();
      else this.#gather(length, turnsLeft - 1);
    });
  }

  destroy(reason: string): void {
    if (this.#closed) return;
    this.#closed = true;
    // The last answers of a node that stops are not lost.
    if (!this.#socket.destroyed && this.#writer.length > 0) this.#write();
    this.#socket.destroy();
    this.#handler.onClose(reason);
  }

  #flush(): void {
    this.#flushScheduled = false;
    if (!this.#closed && this.#writer.length > 0) this.#write();
    this.#sendLarge();
  }

  #write(): void {
    const writer = this.#writer;
    this.#writer = this.#hedgeWriters.pop() ?? new ByteWriter();
    this.#socket.write(writer.written(), () => {
      this.#resume();
      if (writer.length > SPARE_WRITER_BYTES_MAX) return;
      if (this.#hedgeWriters.length >= SPARE_WRITERS_MAX) return;
      writer.clear();
      this.#hedgeWriters.push(writer);
    });
  }

  #resume(): void {
    if (!this.#paused || this.#closed || this.queuedBytes >= this.#pauseAboveBytes) return;
    this.#paused = false;
    this.#handOver();
    // Answers to what had arrived before may fill the queue again.
    if (!this.#paused) this.#socket.resume();
  }

  #receive(chunk: Uint8Array): void {
    if (this.#closed) return;
    this.#handler.onBytes?.();
    this.#splitter.push(chunk);
    this.#handOver();
  }

  /** Hands over the frames that are complete, until the connection is paused. */
  #handOver(): void {
    try {
      while (!this.#paused && !this.#closed) {
        const frame = this.#splitter.next();
        if (frame === undefined) return;
        this.#handler.onFrame(frame.correlation, frame.payload);
      }
    } catch (error) {
      // Frame boundaries are lost, or a handler has a bug: either way this connection is over.
      this.destroy(messageOf(error));
    }
  }
}
