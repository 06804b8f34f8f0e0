import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import type { Fields } from "../row.ts";

/** The columns, or fields of JSON objects, that `--ignore-column` names. Case does not matter. */
export class IgnoredColumns {
  readonly #names: ReadonlyMap<string, string>;
  readonly #matched = new Set<string>();

  constructor(names: readonly string[] = []) {
    this.#names = new Map(names.map((name) => [name.toLowerCase(), name]));
  }

  /** The names that no row has had so far, which are probably misspelt. */
  get unmatched(): readonly string[] {
    return [...this.#names].filter(([lower]) => !this.#matched.has(lower)).map(([, name]) => name);
  }

  matches(name: string): boolean {
    const lower = name.toLowerCase();
    if (this.#names.has(lower)) this.#matched.add(lower);
    return this.#names.has(lower);
  }

  /** A JSON row without these fields, also in its siblings. */
  removeFrom(fields: Fields): Fields {
    if (this.#names.size === 0) return fields;
    const kept = new Map(this.#kept(fields));
    const siblings = kept.get("siblings");
    if (!Array.isArray(siblings)) return kept;
    const stripped = siblings.map((sibling: unknown) => {
      const own = fieldsOf(sibling);
      return own === undefined ? sibling : Object.fromEntries(this.#kept(own));
    });
    return kept.set("siblings", stripped);
  }

  #kept(fields: Fields): readonly (readonly [string, unknown])[] {
    return [...fields].filter(([name]) => !this.matches(name));
  }
}
