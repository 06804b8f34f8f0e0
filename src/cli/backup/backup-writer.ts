import { rowText } from "../rows/row.ts";
import type { Row } from "../rows/row.ts";
import type { Sink } from "../rows/sink.ts";
import { BEGIN, endOf } from "./frame.ts";
import type { Place } from "./frame.ts";
import type { Block, Manifest } from "./manifest.ts";
import { compress, sha256Of } from "./compression.ts";

/** Of text, in characters: small enough to go on in the middle, and large enough to pack well. */
const BLOCK_LENGTH = 4 * 1024 * 1024;

type Kind = Pick<Block, "bucket" | "isNews">;

/** Writes rows in blocks, and the manifest when it is told that they are complete. */
export class BackupWriter {
  readonly #sink: Pick<Sink, "append">;
  #blocks: Block[] = [];
  #at = 0;
  #kind: Kind = { bucket: "", isNews: false };
  #lines: string[] = [];
  #length = 0;
  /** One block is packed and written while the next one is gathered. */
  #before: Promise<void>;

  constructor(sink: Pick<Sink, "append">) {
    this.#sink = sink;
    this.#before = handled(this.#append(BEGIN));
  }

  async begin(kind: Kind): Promise<void> {
    await this.#end();
    this.#kind = kind;
  }

  /** What was written of the bucket until now counts no longer. */
  async forget(bucket: string): Promise<void> {
    await this.#end();
    await this.#before;
    this.#blocks = this.#blocks.filter((block) => block.bucket !== bucket);
  }

  async add(row: Row): Promise<void> {
    const line = `${rowText(row)}\n`;
    this.#lines.push(line);
    this.#length += line.length;
    if (this.#length >= BLOCK_LENGTH) await this.#end();
  }

  /** @returns how many bytes the backup has. */
  async finish(about: Omit<Manifest, "blocks">): Promise<number> {
    await this.#end();
    await this.#before;
    const manifest = await compress(`${JSON.stringify({ ...about, blocks: this.#blocks })}\n`);
    await this.#append(endOf(await this.#place(manifest)));
    return this.#at;
  }

  async #end(): Promise<void> {
    const lines = this.#lines;
    if (lines.length === 0) return;
    this.#lines = [];
    this.#length = 0;
    await this.#before;
    this.#before = handled(this.#write(lines, this.#kind));
  }

  async #write(lines: readonly string[], kind: Kind): Promise<void> {
    const packed = await compress(lines.join(""));
    const place = await this.#place(packed);
    this.#blocks.push({ ...place, ...kind, rows: lines.length });
  }

  async #place(packed: Buffer): Promise<Place> {
    const place = { at: this.#at, bytes: packed.length, sha256: sha256Of(packed) };
    await this.#append(packed);
    return place;
  }

  async #append(bytes: Uint8Array): Promise<void> {
    await this.#sink.append(bytes);
    this.#at += bytes.length;
  }
}

/** Whoever waits for it next gets its error. */
function handled(writing: Promise<void>): Promise<void> {
  writing.catch(() => undefined);
  return writing;
}
