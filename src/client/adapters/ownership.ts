import process from "node:process";
import type { Found } from "../client.ts";

/** What a listing or a read shows of a value. A listing of metadata has no text. */
export type Stored = Partial<Pick<Found, "contentType" | "text">>;

/** One of the libraries that have an adapter. */
export interface AdapterKind {
  readonly name: string;
  /** Whether a value without a mark has the content type that this adapter uses. */
  readonly hasType: (contentType: string) => boolean;
  /** Whether JSON is one of the library's entries. Absent if those can be anything. */
  readonly hasShape?: (json: Readonly<Record<string, unknown>>) => boolean;
}

const MARK = /; adapter=[\w.-]+$/;
/** The prefix `tenant1` also matches the keys of `tenant10`. */
const ENDS_IN_SEPARATOR = /[^\p{L}\p{N}]$/u;

/**
 * Which values under an adapter's prefix are its own. It marks those that it writes in their content type, with its
 * library and the length of its prefix, which tells apart all adapters whose prefixes match one key.
 *
 * Releases up to 0.11.0 stored no mark. Their values can always be read by key. They are listed and cleared only if
 * their form or place shows that they are the adapter's, because deleting another program's key would lose data.
 */
export class Ownership {
  /** Every key under the prefix is the adapter's. */
  readonly isExclusive: boolean;
  readonly #kind: AdapterKind;
  readonly #prefix: string;
  readonly #mark: string;
  #hasWarned = false;

  constructor(kind: AdapterKind, { prefix, exclusive }: { prefix: string; exclusive: boolean }) {
    this.#kind = kind;
    this.#prefix = prefix;
    this.isExclusive = exclusive;
    this.#mark = `; adapter=${kind.name}.${prefix.length}`;
  }

  /** Whether {@link owns} needs the text. */
  get needsValues(): boolean {
    return this.#kind.hasShape !== undefined && !this.isExclusive;
  }

  marked(contentType: string): string {
    return contentType + this.#mark;
  }

  isOfOtherAdapter({ contentType = "" }: Stored): boolean {
    return !this.isExclusive && MARK.test(contentType) && !contentType.endsWith(this.#mark);
  }

  /** @param namespace what the library puts between the prefix and all of its keys */
  owns(stored: Stored, namespace = ""): boolean {
    const { contentType = "" } = stored;
    if (this.isExclusive || contentType.endsWith(this.#mark)) return true;
    if (MARK.test(contentType) || !this.#kind.hasType(contentType)) return false;
    const range = this.#prefix + namespace;
    const { hasShape } = this.#kind;
    // Keyv can have any serialiser, so its namespace counts for more than the form.
    if (hasShape !== undefined && namespace === "" && !hasShape(jsonIn(stored))) return false;
    if (ENDS_IN_SEPARATOR.test(range) || (range === "" && hasShape !== undefined)) return true;
    this.#warn();
    return false;
  }

  #warn(): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    process.emitWarning(
      `the ${this.#kind.name} adapter neither lists nor clears values without its mark, which may be its own from release 0.11.0 or earlier. If all keys under its prefix are its own, set its option exclusive: true`,
      { code: "QUORATE_ADAPTER" },
    );
  }
}

function jsonIn(stored: Stored): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(stored.text?.() ?? ""));
  } catch {
    return {};
  }
}
