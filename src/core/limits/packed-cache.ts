import { assert } from "../assert.ts";
import { ByteReader, ByteWriter, u32At } from "../encoding/codec.ts";

export interface Packing<T> {
  /** At least as many bytes as `write` appends. */
  sizeOf(value: T): number;
  write(writer: ByteWriter, value: T): void;
  /** The result may keep views of the bytes, which never change. */
  read(reader: ByteReader): T;
}

/** The neighbours in an {@link EvictionQueue}. */
interface Link {
  older: Link | undefined;
  newer: Link | undefined;
}

/** Consecutive entries, each as (sizes in bytes): state, 1 | size of the entry, 4 | length of the id, 2 | id | value */
interface Chunk extends Link {
  readonly kind: "chunk";
  readonly number: number;
  readonly writer: ByteWriter;
  /** How many entries it has, and to how many of them the index still points, even if they are `TAKEN`. */
  entries: number;
  live: number;
}

/** A value that is too large to be worth copying. */
interface LargeEntry<T> extends Link {
  readonly kind: "large";
  readonly id: string;
  readonly value: T;
  readonly bytes: number;
  isUsed: boolean;
}

const CHUNK_BYTES_MAX = 64 * 1024;
/** A small cache has smaller chunks, so that evicting one drops only a small part of it. */
const CHUNKS_MIN = 16;
/** Limits the size of a packed entry, and with it the unused space at the end of a chunk. */
const ENTRIES_PER_CHUNK_MIN = 8;
/** A larger entry is kept as an object. In a cache below 1 MiB, chunks are smaller and that limit is lower. */
export const PACKED_BYTES_MAX: number = CHUNK_BYTES_MAX / ENTRIES_PER_CHUNK_MIN;
/** The offsets of a packed entry's size and of its id's length. Its state is its first byte. */
const SIZE_AT = 1;
const ID_LENGTH_AT = 5;
const HEADER_BYTES = 7;
/** The states of a packed entry. */
const STORED = 0;
/** It was looked up since it was written. */
const USED = 1;
/** `take` has removed it. */
const TAKEN = 2;
/** The heap memory of an id in the index, besides its characters. */
const INDEX_BYTES = 64;
/** The heap memory of a large entry's objects. */
const LARGE_ENTRY_BYTES = 400;
/** Keeps the index well below the 2^24 entries at which a Map throws. */
const ENTRIES_MAX = 2 ** 23;
/** One insertion copies at most this many chunks, which limits its pause. */
const CHUNKS_COPIED_MAX = 8;

/**
 * A cache that is limited in bytes, and keeps its values outside the JavaScript heap.
 *
 * A cached object would outlive the young generation, so the garbage collector would copy it twice, and a look-up would
 * follow a dozen pointers to cold memory. Here values are appended to chunks, as in a log, and decoded on each
 * look-up. A chunk is freed with its last entry. If the cache is full, the oldest chunk is evicted, and its
 * entries that were used get a second chance at the end of the log (the CLOCK algorithm).
 */
export class PackedCache<T> {
  readonly #bytesMax: number;
  readonly #chunkBytes: number;
  readonly #packing: Packing<T>;
  /** A number is an address: the chunk's number times {@link CHUNK_BYTES_MAX}, plus an offset. */
  readonly #index = new Map<string, number | LargeEntry<T>>();
  readonly #chunks: (Chunk | undefined)[] = [];
  readonly #freeNumbers: number[] = [];
  /** Full chunks and large entries, oldest first. `#tail`, the chunk being filled, is not in it. */
  #queue = new EvictionQueue<Chunk | LargeEntry<T>>();
  #tail: Chunk | undefined;
  #bytes = 0;

  constructor(bytesMax: number, packing: Packing<T>) {
    this.#bytesMax = bytesMax;
    this.#chunkBytes = Math.min(CHUNK_BYTES_MAX, Math.floor(bytesMax / CHUNKS_MIN));
    this.#packing = packing;
  }

  /** An estimate of the memory in use. */
  get bytes(): number {
    return this.#bytes;
  }

  /** @param id one character per byte, as from `latin1Text` */
  get(id: string): T | undefined {
    const place = this.#index.get(id);
    if (typeof place === "number") return this.#read(place, id, USED);
    if (place !== undefined) place.isUsed = true;
    return place?.value;
  }

  /**
   * Returns and removes the value, for a caller that will soon set it again. A packed entry is only marked as `TAKEN`,
   * which saves deleting its id from the index and inserting it again.
   */
  take(id: string): T | undefined {
    const place = this.#index.get(id);
    if (typeof place === "number") return this.#read(place, id, TAKEN);
    if (place !== undefined) this.delete(id);
    return place?.value;
  }

  set(id: string, value: T): void {
    const before = this.#index.get(id);
    if (before === undefined) this.#bytes += INDEX_BYTES + id.length;
    else this.#release(before);
    const size = HEADER_BYTES + id.length + this.#packing.sizeOf(value);
    if (size > this.#chunkBytes / ENTRIES_PER_CHUNK_MIN) this.#addLarge(id, value, size);
    else this.#addPacked(id, value, size);
    if (this.#isOverLimit) this.#evict();
  }

  delete(id: string): void {
    const place = this.#index.get(id);
    if (place === undefined) return;
    this.#index.delete(id);
    this.#bytes -= INDEX_BYTES + id.length;
    this.#release(place);
  }

  clear(): void {
    this.#index.clear();
    this.#queue = new EvictionQueue();
    this.#chunks.length = 0;
    this.#freeNumbers.length = 0;
    this.#tail = undefined;
    this.#bytes = 0;
  }

  get #isOverLimit(): boolean {
    return this.#bytes > this.#bytesMax || this.#index.size > ENTRIES_MAX;
  }

  #chunkAt(address: number): Chunk {
    const chunk = this.#chunks[Math.floor(address / CHUNK_BYTES_MAX)];
    assert(chunk !== undefined, "the index points into a chunk");
    return chunk;
  }

  /** Decodes the entry, and overwrites its state with `state`. */
  #read(address: number, id: string, state: number): T | undefined {
    const { source } = this.#chunkAt(address).writer;
    const at = address % CHUNK_BYTES_MAX;
    if (source[at] === TAKEN) return undefined;
    source[at] = state;
    const end = at + sizeAt(source, at);
    return this.#packing.read(new ByteReader(source, at + HEADER_BYTES + id.length, end));
  }

  #addLarge(id: string, value: T, size: number): void {
    const bytes = LARGE_ENTRY_BYTES + size;
    const entry: LargeEntry<T> = {
      kind: "large",
      id,
      value,
      bytes,
      isUsed: false,
      older: undefined,
      newer: undefined,
    };
    this.#index.set(id, entry);
    this.#queue.add(entry);
    this.#bytes += bytes;
  }

  #addPacked(id: string, value: T, size: number): void {
    const writer = this.#allocate(id, size);
    const at = writer.length;
    writer.u8(STORED);
    // The size is patched in below, because `sizeOf` is only an upper bound.
    writer.u32(0);
    writer.u16(id.length);
    writer.text(id);
    this.#packing.write(writer, value);
    writer.patchU32(at + SIZE_AT, writer.length - at);
    assert(writer.length <= at + size, "a value fits into its stated size");
  }

  /** Points the id to the end of the log. The caller appends its entry there. */
  #allocate(id: string, size: number): ByteWriter {
    let tail = this.#tail;
    if (tail === undefined || tail.writer.length + size > this.#chunkBytes)
      tail = this.#startChunk();
    tail.entries += 1;
    tail.live += 1;
    this.#index.set(id, addressIn(tail, tail.writer.length));
    return tail.writer;
  }

  #startChunk(): Chunk {
    const full = this.#tail;
    if (full?.live === 0) this.#free(full);
    else if (full !== undefined) this.#queue.add(full);
    const chunk: Chunk = {
      kind: "chunk",
      number: this.#freeNumbers.pop() ?? this.#chunks.length,
      writer: new ByteWriter(this.#chunkBytes),
      entries: 0,
      live: 0,
      older: undefined,
      newer: undefined,
    };
    this.#chunks[chunk.number] = chunk;
    this.#tail = chunk;
    this.#bytes += this.#chunkBytes;
    return chunk;
  }

  /** Gives up an entry that the index is about to lose. */
  #release(place: number | LargeEntry<T>): void {
    if (typeof place !== "number") {
      this.#queue.delete(place);
      this.#bytes -= place.bytes;
      return;
    }
    const chunk = this.#chunkAt(place);
    chunk.live -= 1;
    if (chunk.live === 0 && chunk !== this.#tail) this.#free(chunk);
  }

  /** Its memory is left to the garbage collector and never reused, because callers may still have views of it. */
  #free(chunk: Chunk): void {
    this.#queue.delete(chunk);
    this.#chunks[chunk.number] = undefined;
    this.#freeNumbers.push(chunk.number);
    this.#bytes -= this.#chunkBytes;
  }

  /**
   * Terminates because each step frees memory, clears the `isUsed` of a large entry, or is one of at most
   * {@link CHUNKS_COPIED_MAX} that copy a chunk's entries.
   */
  #evict(): void {
    let evictedChunks = 0;
    while (this.#isOverLimit) {
      const { oldest } = this.#queue;
      assert(oldest !== undefined, "a cache over its limit has more than its last chunk");
      if (oldest.kind === "large") {
        this.#evictLarge(oldest);
      } else {
        this.#evictChunk(oldest, evictedChunks < CHUNKS_COPIED_MAX);
        evictedChunks += 1;
      }
    }
  }

  /** An entry that was used gets a second chance. */
  #evictLarge(entry: LargeEntry<T>): void {
    if (!entry.isUsed) {
      this.delete(entry.id);
      return;
    }
    entry.isUsed = false;
    this.#queue.delete(entry);
    this.#queue.add(entry);
  }

  #evictChunk(chunk: Chunk, mayCopy: boolean): void {
    const { source, length } = chunk.writer;
    // If at most a quarter of its entries are live, the chunk is compacted: even those that were not looked up are
    // copied. Otherwise overwrites of a few keys would push out the others that happen to lie between them.
    const isSparse = chunk.live <= chunk.entries / 4;
    // Stop at the last live entry. That frees the chunk, and a new one may then get its number and its addresses.
    for (let at = 0; at < length && chunk.live > 0; at += sizeAt(source, at)) {
      const id = idAt(source, at);
      const address = addressIn(chunk, at);
      // A dead entry: its id has been deleted, or set again elsewhere.
      if (this.#index.get(id) !== address) continue;
      const isWorthKeeping = source[at] === USED || (source[at] === STORED && isSparse);
      if (mayCopy && isWorthKeeping) {
        this.#copyToTail(id, source, at);
        this.#release(address);
      } else {
        this.delete(id);
      }
    }
  }

  /** Copies all but the state byte, which is reset. */
  #copyToTail(id: string, source: Uint8Array, at: number): void {
    const size = sizeAt(source, at);
    const writer = this.#allocate(id, size);
    writer.u8(STORED);
    writer.bytes(source.subarray(at + SIZE_AT, at + size));
  }
}

function addressIn(chunk: Chunk, at: number): number {
  return chunk.number * CHUNK_BYTES_MAX + at;
}

function sizeAt(source: Uint8Array, at: number): number {
  return u32At(source, at + SIZE_AT);
}

function idAt(source: Uint8Array, at: number): string {
  const reader = new ByteReader(source, at + ID_LENGTH_AT);
  return reader.text(reader.u16());
}

/** A doubly linked list. Finding the oldest element of a Set would first skip all that were deleted before it. */
class EvictionQueue<E extends Link> {
  #oldest: Link | undefined;
  #newest: Link | undefined;

  get oldest(): E | undefined {
    return this.#oldest as E | undefined;
  }

  add(element: E): void {
    element.older = this.#newest;
    if (this.#newest === undefined) this.#oldest = element;
    else this.#newest.newer = element;
    this.#newest = element;
  }

  /** Ignores an element that is not in the queue. */
  delete(element: E): void {
    const { older, newer } = element;
    if (older !== undefined) older.newer = newer;
    if (newer !== undefined) newer.older = older;
    if (this.#oldest === element) this.#oldest = newer;
    if (this.#newest === element) this.#newest = older;
    element.older = element.newer = undefined;
  }
}
