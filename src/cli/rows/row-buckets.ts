import { parseBucketName } from "../../core/ids.ts";
import { CliError, EXIT } from "../exit-code.ts";

/** Rows from several buckets would go into one, where keys of the same name would overwrite each other. */
export class MixedBuckets extends CliError {}

/** Chooses a row's bucket: `-b` on the command line, else the row's own, else the one from the settings. */
export class RowBuckets {
  readonly #bucket: string;
  readonly #isTyped: boolean;
  /** The bucket of the first row. */
  #source: string | undefined;

  /**
   * @throws KvError when no bucket can have this name
   * @param options `isTyped`: -b is on the command line, rather than in a variable or profile
   */
  constructor({ bucket, isTyped }: { readonly bucket: string; readonly isTyped: boolean }) {
    this.#bucket = parseBucketName(bucket);
    this.#isTyped = isTyped;
  }

  /** @param own the bucket that the row names */
  of(own: string | undefined): string {
    const source = own ?? this.#bucket;
    if (!this.#isTyped) return source;
    this.#source ??= source;
    if (source === this.#source) return this.#bucket;
    throw new MixedBuckets(
      EXIT.usage,
      `the row is for bucket '${source}', and the first one for '${this.#source}': -b ${this.#bucket} would mix ` +
        "them. Without -b, each row uses its own bucket",
    );
  }
}
