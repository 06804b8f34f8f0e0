import { isText } from "../../../core/encoding/json-fields.ts";

type Fields = { readonly [name: string]: unknown };

/** Reads and validates the fields of one JSON object, and keeps the first error and all missing fields. */
export class LineReader {
  readonly #fields: Fields;
  readonly #read = new Set<string>();
  readonly #missing: string[] = [];
  #problem: string | undefined;

  private constructor(fields: Fields) {
    this.#fields = fields;
  }

  /** undefined: the text is not a JSON object. */
  static of(text: string): LineReader | undefined {
    let parsed: unknown;
    try {
      parsed = JSON.parse(text);
    } catch {
      return undefined;
    }
    return isObject(parsed) ? new LineReader(parsed) : undefined;
  }

  /** All missing fields, or else the line's first error. A field that was never read counts as an unknown field. */
  problem(): string | undefined {
    const unread = Object.keys(this.#fields).filter((name) => !this.#read.has(name));
    const unknown = listed("unknown", unread);
    if (this.#missing.length === 0) return this.#problem ?? unknown[0];
    // A missing field is often there under another name.
    return [...listed("missing", this.#missing), ...unknown].join("; ");
  }

  /** Whether the field is there, whatever it is. It still has to be read. */
  has(name: string): boolean {
    return Object.hasOwn(this.#fields, name);
  }

  text(name: string): string {
    return this.textOrNone(name) ?? this.#wrong(name, "a string", "");
  }

  textOrNone(name: string): string | undefined {
    const value = this.#take(name);
    if (value === undefined || typeof value === "string") return value;
    return this.#wrong(name, "a string", undefined);
  }

  /** undefined if the field is null. A missing field is an error. */
  textOrNull(name: string): string | undefined {
    const value = this.#take(name);
    if (value === null || typeof value === "string") return value ?? undefined;
    return this.#wrong(name, "a string or null", undefined);
  }

  textOrInteger(name: string): string | number {
    const value = this.#take(name);
    if (typeof value === "string" || isInteger(value)) return value;
    return this.#wrong(name, "a string or a whole number", "");
  }

  textsIntegerOrNull(name: string): readonly string[] | number | undefined {
    const value = this.#take(name);
    if (value === null) return undefined;
    if (isInteger(value) || (Array.isArray(value) && value.every(isText))) return value;
    return this.#wrong(name, "a list of strings, a whole number or null", undefined);
  }

  boolean(name: string): boolean {
    const value = this.#take(name);
    return typeof value === "boolean" ? value : this.#wrong(name, "true or false", false);
  }

  /** Reads a field that most lines leave out. */
  booleanOr(name: string, otherwise: boolean): boolean {
    const value = this.#take(name);
    if (value === undefined || typeof value === "boolean") return value ?? otherwise;
    return this.#wrong(name, "true or false", otherwise);
  }

  number(name: string): number {
    return this.numberOrNone(name) ?? this.#wrong(name, "a number", 0);
  }

  numberOrNone(name: string): number | undefined {
    const value = this.#take(name);
    if (value === undefined) return undefined;
    // 1e999 is JSON and reads as Infinity.
    if (typeof value === "number" && Number.isFinite(value)) return value;
    return this.#wrong(name, "a number", undefined);
  }

  integer(
    name: string,
    { least, most = Number.MAX_SAFE_INTEGER }: { least: number; most?: number },
  ): number {
    const value = this.#take(name);
    if (isInteger(value) && value >= least && value <= most) return value;
    return this.#wrong(name, `a whole number from ${least}${upTo(most, value)}`, least);
  }

  /** undefined: the field is null. */
  integerOrNull(name: string, { least }: { least: number }): number | undefined {
    const value = this.#take(name);
    if (value === null) return undefined;
    if (isInteger(value) && value >= least) return value;
    const most = upTo(Number.MAX_SAFE_INTEGER, value);
    return this.#wrong(name, `a whole number from ${least}${most} or null`, undefined);
  }

  integerOrNone(name: string): number | undefined {
    const value = this.#take(name);
    if (value === undefined || isInteger(value)) return value;
    return this.#wrong(name, "a whole number", undefined);
  }

  oneOf<T extends string>(name: string, choices: readonly [T, ...T[]]): T {
    const value = this.#take(name);
    const chosen = choices.find((choice) => choice === value);
    if (chosen !== undefined) return chosen;
    return this.#wrong(name, `one of ${choices.join(", ")}`, choices[0]);
  }

  /** undefined if the field is missing. An error in the nested object is an error of the line. */
  objectOrNone<T>(name: string, read: (reader: LineReader) => T): T | undefined {
    const value = this.#take(name);
    if (value === undefined) return undefined;
    if (!isObject(value)) return this.#wrong(name, "an object", undefined);
    return this.#within(value, read);
  }

  objectsOrNone<T>(name: string, read: (reader: LineReader) => T): readonly T[] | undefined {
    const value = this.#take(name);
    if (value === undefined) return undefined;
    if (!Array.isArray(value) || !value.every(isObject)) {
      return this.#wrong(name, "a list of objects", undefined);
    }
    return value.map((fields) => this.#within(fields, read));
  }

  #within<T>(fields: Fields, read: (reader: LineReader) => T): T {
    const reader = new LineReader(fields);
    const value = read(reader);
    this.#problem ??= reader.problem();
    return value;
  }

  #take(name: string): unknown {
    this.#read.add(name);
    return Object.hasOwn(this.#fields, name) ? this.#fields[name] : undefined;
  }

  #wrong<T>(name: string, expected: string, standIn: T): T {
    if (!this.has(name)) this.#missing.push(name);
    this.#problem ??= `${name} must be ${expected}`;
    return standIn;
  }
}

function listed(adjective: string, names: readonly string[]): readonly string[] {
  const list = names.map((name) => JSON.stringify(name)).join(", ");
  return names.length === 0
    ? []
    : [`${adjective} ${names.length === 1 ? "field" : "fields"} ${list}`];
}

/**
 * The upper bound, for a message. The greatest safe integer is named only if the value is above it,
 * as nanoseconds since 1970 are.
 */
function upTo(most: number, value: unknown): string {
  const isAbove = typeof value === "number" && value > most;
  return most === Number.MAX_SAFE_INTEGER && !isAbove ? "" : ` to ${most}`;
}

function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function isInteger(value: unknown): value is number {
  return Number.isSafeInteger(value);
}
