import { rowText, type Row } from "../rows/row.ts";
import type { Sink } from "../rows/sink.ts";
import { BEGIN, endOf, type Place } from "./frame.ts";
import type { Block, Manifest } from "./manifest.ts";
import { compress, sha256Of } from "./compression.ts";

/** Characters per block: small enough to resume a restore midway, and large enough to compress well. */
const BLOCK_LENGTH = 4 * 1024 * 1024;

type Kind = Pick<Block, "bucket" | "isNews">;

/** Writes rows in compressed blocks, and the manifest on `finish`. */
export class BackupWriter {
  readonly #sink: Pick<Sink, "append">;
  #blocks: Block[] = [];
  #at = 0;
  #kind: Kind = { bucket: "", isNews: false };
  #lines: string[] = [];
  #length = 0;
  /** The write of the previous block, which runs while the next one is buffered. */
  #previousWrite: Promise<void>;

  constructor(sink: Pick<Sink, "append">) {
    this.#sink = sink;
    this.#previousWrite = handled(this.#append(BEGIN));
  }

  async begin(kind: Kind): Promise<void> {
    if (kind.bucket === this.#kind.bucket && kind.isNews === this.#kind.isNews) return;
    await this.#end();
    this.#kind = kind;
  }

  /** Drops the bucket's blocks so far from the manifest. Their bytes stay in the file. */
  async forget(bucket: string): Promise<void> {
    await this.#flush();
    this.#blocks = this.#blocks.filter((block) => block.bucket !== bucket);
  }

  /** @returns a function that undoes every later `add` and `forget` */
  async checkpoint(): Promise<() => Promise<void>> {
    await this.#flush();
    const blocks = [...this.#blocks];
    return async () => {
      await this.#flush();
      this.#blocks = blocks;
    };
  }

  async add(row: Row): Promise<void> {
    const line = `${rowText(row)}\n`;
    this.#lines.push(line);
    this.#length += line.length;
    if (this.#length >= BLOCK_LENGTH) await this.#end();
  }

  /** @returns the size of the backup in bytes. */
  async finish(about: Omit<Manifest, "blocks">): Promise<number> {
    await this.#flush();
    const manifest = await compress(`${JSON.stringify({ ...about, blocks: this.#blocks })}\n`);
    await this.#append(endOf(await this.#place(manifest)));
    return this.#at;
  }

  async #flush(): Promise<void> {
    await this.#end();
    await this.#previousWrite;
  }

  async #end(): Promise<void> {
    const lines = this.#lines;
    if (lines.length === 0) return;
    this.#lines = [];
    this.#length = 0;
    await this.#previousWrite;
    this.#previousWrite = handled(this.#write(lines, this.#kind));
  }

  async #write(lines: readonly string[], kind: Kind): Promise<void> {
    const compressed = await compress(lines.join(""));
    const place = await this.#place(compressed);
    this.#blocks.push({ ...place, ...kind, rows: lines.length });
  }

  async #place(compressed: Buffer): Promise<Place> {
    const place = { at: this.#at, bytes: compressed.length, sha256: sha256Of(compressed) };
    await this.#append(compressed);
    return place;
  }

  async #append(bytes: Uint8Array): Promise<void> {
    await this.#sink.append(bytes);
    this.#at += bytes.length;
  }
}

/** Prevents an unhandled rejection. The next `await` of the promise still gets the error. */
function handled(writing: Promise<void>): Promise<void> {
  writing.catch(() => undefined);
  return writing;
}
