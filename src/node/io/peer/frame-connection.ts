import type { Socket } from "node:net";
import { ByteWriter } from "../../../core/encoding/codec.ts";
import { messageOf } from "../../../core/errors.ts";
import { appendFrame, FrameSplitter } from "../../../core/encoding/frames.ts";

/** Flush at this size, so that the peer does not wait while many large values are encoded. */
const GATHER_BYTES_MAX = 256 * 1024;
/** Turns of the event loop for which a frame may wait for others. */
const GATHER_TURNS_MAX = 4;
/** The socket uses a writer's buffer until its write completes. Up to this many are then kept for reuse. */
const FREE_WRITERS_MAX = 4;
/** A writer that has grown beyond this, in a burst of large values, is not kept for reuse. */
const FREE_WRITER_BYTES_MAX = 64 * 1024;

/** A larger frame waits until the previous large one has been written, so that small frames can overtake it. */
const SMALL_FRAME_BYTES_MAX = 64 * 1024;

interface LargeFrame {
  readonly correlation: number;
  readonly bytes: Uint8Array;
}

/** The directions of a connection that carry nothing. */
export interface CutDirections {
  readonly inbound: boolean;
  readonly outbound: boolean;
}

interface FrameHandler {
  /** Bytes have arrived, perhaps only a part of a frame. */
  onBytes?(): void;
  onFrame(correlation: number, payload: Uint8Array): void;
  /** Called once, whichever side ended the connection. */
  onClose(reason: string): void;
}

/**
 * Sends and receives frames on one peer socket. A frame is one request or response, with the correlation id that pairs
 * them. Small frames are coalesced into one write and overtake large ones.
 * Only one large frame is handed to the operating system at a time, so a heartbeat waits behind at most one value.
 */
export class FrameConnection {
  readonly #socket: Socket;
  readonly #handler: FrameHandler;
  /** Gathers the small frames for the next write. */
  #writer = new ByteWriter();
  /** Writers for reuse, whose bytes the operating system has taken. */
  readonly #freeWriters: ByteWriter[] = [];
  /** The queue of large frames that have not started to be written. */
  #largeQueue: LargeFrame[] = [];
  #largeQueueBytes = 0;
  #isWritingLarge = false;
  readonly #splitter: FrameSplitter;
  readonly #pauseAboveBytes: number;
  #isFlushScheduled = false;
  #isReadingPaused = false;
  #isDeliveryHeld = false;
  #cuts: CutDirections = { inbound: false, outbound: false };
  #isClosed = false;

  /**
   * Reading pauses while `pauseAboveBytes` are queued, which applies backpressure to a peer that does not read
   * responses.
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
    return this.bytesAheadOfSmallFrame + this.#largeQueueBytes;
  }

  /** Like {@link queuedBytes}, without the queued large frames: what a new small frame would wait behind. */
  get bytesAheadOfSmallFrame(): number {
    return this.#writer.length + this.#socket.writableLength;
  }

  /** Only a part of an incoming frame has arrived. */
  get isAmidFrame(): boolean {
    return this.#splitter.hasPartialFrame;
  }

  /** Queues a frame, whose payload `encode` writes during this call. Does nothing on a closed connection. */
  append(correlation: number, encode: (writer: ByteWriter) => void): void {
    if (this.#isClosed) return;
    const start = this.#writer.length;
    appendFrame(this.#writer, correlation, encode);
    // A frame's size is known only once it is encoded, so even a large one starts in the writer.
    if (this.#writer.length - start > SMALL_FRAME_BYTES_MAX) this.#queueLarge(correlation, start);
    if (this.#writer.length >= GATHER_BYTES_MAX) this.#writeGathered();
    if (!this.#isReadingPaused && this.queuedBytes >= this.#pauseAboveBytes) {
      this.#isReadingPaused = true;
      this.#socket.pause();
    }
    if (!this.#isFlushScheduled) {
      this.#isFlushScheduled = true;
      setImmediate(() => this.#flushWhenSettled(this.#writer.length, GATHER_TURNS_MAX));
    }
  }

  /**
   * Removes a queued large frame.
   * @returns false if it is not queued, for example because writing has started
   */
  withdraw(correlation: number): boolean {
    const at = this.#largeQueue.findIndex((frame) => frame.correlation === correlation);
    if (at === -1) return false;
    for (const { bytes } of this.#largeQueue.splice(at, 1)) this.#largeQueueBytes -= bytes.length;
    return true;
  }

  /** Goes on reading, but delivers no frame until `wait` has ended, and none at all if the connection closes first. */
  async holdDelivery(wait: Promise<void>): Promise<void> {
    // A hold is never extended, or a process that stalls again and again would deliver nothing.
    if (this.#isDeliveryHeld) return;
    this.#isDeliveryHeld = true;
    await wait;
    this.#isDeliveryHeld = false;
    this.#deliverFrames();
  }

  /**
   * Simulates a network partition. As with TCP, the bytes of a cut direction arrive when it is restored, unless the
   * connection has closed by then. The dialler closes it after `peerSilenceMs`, which limits what is held.
   */
  setCuts(cuts: CutDirections): void {
    const before = this.#cuts;
    this.#cuts = cuts;
    if (cuts.outbound && !before.outbound) this.#socket.cork();
    if (!cuts.outbound && before.outbound) this.#socket.uncork();
    if (!cuts.inbound && before.inbound) this.#deliverFrames();
  }

  destroy(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // Flush, so that the last responses of a stopping node are not lost.
    if (!this.#socket.destroyed && this.#writer.length > 0) this.#writeGathered();
    this.#socket.destroy();
    this.#handler.onClose(reason);
  }

  /** Moves the frame at `start` from the writer to the large queue, and sends it now if no large frame is in flight. */
  #queueLarge(correlation: number, start: number): void {
    const bytes = this.#writer.cut(start);
    this.#largeQueue.push({ correlation, bytes });
    this.#largeQueueBytes += bytes.length;
    if (this.#isWritingLarge) return;
    // The small frames gathered so far go first, so that they do not wait behind the large one.
    if (this.#writer.length > 0) this.#writeGathered();
    this.#writeNextLarge();
  }

  #writeNextLarge(): void {
    if (this.#isWritingLarge || this.#isClosed) return;
    const next = this.#largeQueue.shift();
    if (next === undefined) return;
    this.#largeQueueBytes -= next.bytes.length;
    this.#isWritingLarge = true;
    this.#socket.write(next.bytes, (error) => {
      // If the connection is closing, start no further frame. The queued ones can then be withdrawn as never sent.
      if (error || this.#socket.destroyed) return;
      this.#isWritingLarge = false;
      this.#resumeReading();
      this.#flush();
    });
  }

  /**
   * Delays the write while each event loop turn adds more frames, so that they are coalesced. The final, empty turn
   * costs a lone frame a few microseconds.
   */
  #flushWhenSettled(lengthBefore: number, turnsLeft: number): void {
    if (turnsLeft === 0 || this.#isClosed) return this.#flush();
    setImmediate(() => {
      const { length } = this.#writer;
      if (length === lengthBefore) this.#flush();
      else this.#flushWhenSettled(length, turnsLeft - 1);
    });
  }

  #flush(): void {
    this.#isFlushScheduled = false;
    if (!this.#isClosed && this.#writer.length > 0) this.#writeGathered();
    this.#writeNextLarge();
  }

  #writeGathered(): void {
    const writer = this.#writer;
    this.#writer = this.#freeWriters.pop() ?? new ByteWriter();
    this.#socket.write(writer.written(), () => {
      this.#resumeReading();
      if (writer.length > FREE_WRITER_BYTES_MAX) return;
      if (this.#freeWriters.length >= FREE_WRITERS_MAX) return;
      writer.clear();
      this.#freeWriters.push(writer);
    });
  }

  /** Resumes reading once the send queue is below the limit, starting with the frames that were already received. */
  #resumeReading(): void {
    if (!this.#isReadingPaused || this.#isClosed || this.queuedBytes >= this.#pauseAboveBytes)
      return;
    this.#isReadingPaused = false;
    this.#deliverFrames();
    // Responses to the buffered requests may have filled the queue again.
    if (!this.#isReadingPaused) this.#socket.resume();
  }

  #receive(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    if (!this.#cuts.inbound) this.#handler.onBytes?.();
    this.#splitter.push(chunk);
    this.#deliverFrames();
  }

  /** Delivers the frames that are complete, until the connection is paused. */
  #deliverFrames(): void {
    if (this.#cuts.inbound) return;
    try {
      while (!this.#isReadingPaused && !this.#isDeliveryHeld && !this.#isClosed) {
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
