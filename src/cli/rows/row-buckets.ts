import { parseBucketName } from "../../core/ids.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { Entry } from "./reading/entry.ts";
import { parseRow } from "./row.ts";
import type { BucketRow } from "./row-writer.ts";

/** A row could overwrite a key in a bucket that it was not meant for. Later rows would do the same. */
export class BucketConflict extends CliError {}

interface Selection {
  readonly bucket: string;
  /** The command line names the bucket, so it overrides those of the rows. */
  readonly isTyped: boolean;
  /** The variable or profile that selects the bucket. It may have been forgotten, so it must agree with the rows. */
  readonly ambient?: string | undefined;
}

/** Chooses a row's bucket: the selected one if that overrides, else the row's own, else the selected one. */
export class RowBuckets {
  readonly #bucket: string;
  readonly #isTyped: boolean;
  readonly #ambient: string | undefined;
  /** The bucket of the first row. */
  #source: string | undefined;

  /** @throws KvError when no bucket can have this name */
  constructor({ bucket, isTyped, ambient }: Selection) {
    this.#bucket = parseBucketName(bucket);
    this.#isTyped = isTyped;
    this.#ambient = ambient;
  }

  /** The bucket that the rows name, if they go to another. */
  get overridden(): string | undefined {
    return this.#source === this.#bucket ? undefined : this.#source;
  }

  /** @throws if the row is malformed */
  readonly rowOf = (entry: Entry): BucketRow => {
    const { bucket, key, contents } = parseRow(entry.fields());
    return { bucket: this.of(bucket), key, contents };
  };

  /** @param own the bucket that the row names */
  of(own: string | undefined): string {
    const source = own ?? this.#bucket;
    if (this.#ambient !== undefined && source !== this.#bucket) {
      throw new BucketConflict(
        EXIT.usage,
        `the row is for bucket '${source}', but ${this.#ambient} selects '${this.#bucket}'`,
        `Add -b ${this.#bucket} to store the rows there, or --keep-buckets to store each in its own bucket.`,
      );
    }
    if (!this.#isTyped) return source;
    this.#source ??= source;
    if (source === this.#source) return this.#bucket;
    throw new BucketConflict(
      EXIT.usage,
      `the row is for bucket '${source}', and the first one for '${this.#source}': bucket '${this.#bucket}' would mix them`,
      "Without -b, each row uses its own bucket. For kv import, --keep-buckets does the same.",
    );
  }
}
