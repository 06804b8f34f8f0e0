import { copyBytes } from "../core/encoding/bytes.ts";
import { hasPassword, redactUrl } from "../core/redact-url.ts";
import type { OptionNames } from "./calls/option-names.ts";

/** The type of an option: its description for error messages, and its check. */
interface Kind {
  readonly takes: string;
  readonly fits: (value: unknown) => boolean;
}

const isNumber = (value: unknown): boolean => typeof value === "number" && !Number.isNaN(value);
const isStringOrNumber = (value: unknown): boolean => typeof value === "string" || isNumber(value);

/** These options are sent as text, so strings and numbers are interchangeable. */
const TEXT: Kind = { takes: "a string", fits: isStringOrNumber };
/** For options where `null` means absent, as in the result of `headers.get("content-type")`. */
const TEXT_OR_NONE: Kind = {
  takes: "a string",
  fits: (value) => value === null || isStringOrNumber(value),
};
const KEY: Kind = { takes: "a string or bytes", fits: isTextOrBytes };
const COUNT: Kind = { takes: "a number", fits: isStringOrNumber };
const FLAG: Kind = {
  takes: "true or false",
  fits: (value) => value === null || typeof value === "boolean",
};
const MS: Kind = {
  takes: "a number of milliseconds",
  fits: (value) => value === null || isNumber(value),
};
const CALLBACK: Kind = { takes: "a function", fits: (value) => typeof value === "function" };

const KINDS: ReadonlyMap<string, Kind> = new Map([
  ["timeoutMs", MS],
  ["signal", { takes: "an AbortSignal", fits: (value) => has(value, "addEventListener") }],
  ["session", { takes: "a Session", fits: (value) => has(value, "inTurn") }],
  ["bucket", TEXT],
  ["r", COUNT],
  ["w", COUNT],
  ["version", TEXT],
  ["prefix", KEY],
  ["delimiter", KEY],
  ["start", KEY],
  ["end", KEY],
  ["reverse", FLAG],
  [
    "segment",
    {
      takes: "an index and a count",
      fits: (value) =>
        ["index", "count"].every((name) => isNumber(Reflect.get(Object(value), name))),
    },
  ],
  [
    "limit",
    { takes: "a positive integer", fits: (value) => Number.isInteger(value) && Number(value) > 0 },
  ],
  ["pageLimit", COUNT],
  ["cursor", TEXT],
  ["since", TEXT],
  [
    "at",
    {
      takes: "a Date or a string",
      fits: (value) => typeof value === "string" || value instanceof Date,
    },
  ],
  ["waitMs", MS],
  ["onStatus", CALLBACK],
  ["onChange", CALLBACK],
  [
    "bytesMax",
    { takes: "a positive number", fits: (value) => isNumber(value) && Number(value) > 0 },
  ],
  [
    "staleMsMax",
    {
      takes: "at least 1000 milliseconds",
      fits: (value) => isNumber(value) && Number(value) >= 1_000,
    },
  ],
  ["values", FLAG],
  ["metadata", FLAG],
  ["durability", TEXT],
  ["writeId", TEXT_OR_NONE],
  ["isRetry", FLAG],
  ["context", TEXT],
  ["ifMatch", TEXT],
  ["ifAbsent", FLAG],
  ["wait", FLAG],
  ["lease", FLAG],
  ["contentType", TEXT_OR_NONE],
  ["contentEncoding", TEXT_OR_NONE],
  [
    "ttlSeconds",
    {
      takes: "a number",
      // JSON would turn Infinity into null, which asks for no expiry.
      fits: (value) => value === null || typeof value === "string" || Number.isFinite(value),
    },
  ],
  ["roundsMax", COUNT],
  ["keepTtl", FLAG],
  ["by", COUNT],
  ["min", COUNT],
  ["max", COUNT],
]);

const NAMES: readonly string[] = [...KINDS.keys()];
const ALL: OptionNames = { own: NAMES };
const NONE: readonly string[] = [];

const GUARDS = ["ifMatch", "ifAbsent", "context", "min", "max"] as const;

/**
 * @param takes default: the options of all methods, of which only the types are checked
 * @param parts fields of the object that are not options
 * @throws TypeError naming an option that is unknown, unsupported or of the wrong type
 */
export function checkOptions(options: unknown, takes: OptionNames = ALL, parts = NONE): void {
  checkObject(options);
  for (const name of Object.keys(options)) {
    const value = options[name];
    if (value === undefined || parts.includes(name)) continue;
    const kind = KINDS.get(name);
    if (kind === undefined) throw unknownOption(name, takes.own);
    if (!kind.fits(value)) {
      throw new TypeError(`the option ${name} takes ${kind.takes}, not ${shown(value)}`);
    }
    if (takes.own.includes(name) || takes.shared?.includes(name) === true) continue;
    if (value !== null && value !== false) throw unfitOption(name, takes.own);
  }
}

/** For a method that sets these options itself, and leaves the others to another method. @throws TypeError */
export function checkAbsent(options: unknown, names: readonly string[]): void {
  checkObject(options);
  const name = names.find((each) => (options[each] ?? false) !== false);
  if (name !== undefined) throw new TypeError(`this method does not take the option ${name}`);
}

/**
 * A guard that is undefined mostly comes from a read or a lookup that found nothing, as in `ifMatch: entry?.etag`.
 * Ignoring it would make the write unconditional just when it needs its condition.
 * @throws TypeError
 */
export function checkGuards(
  options: Partial<Record<(typeof GUARDS)[number] | "bucket", unknown>>,
): void {
  checkBucket(options);
  for (const name of GUARDS) {
    if (!(name in options) || (options[name] ?? "") !== "") continue;
    const advice =
      name === "ifMatch"
        ? "pass ifAbsent: true for a key that must be absent, or omit it"
        : "omit it";
    throw new TypeError(
      `the option ${name} is ${options[name] === "" ? "empty" : shown(options[name])}, so it would not guard the write: ${advice} for an unguarded one`,
    );
  }
}

/** For a write. An undefined bucket is mostly an unset variable, and the write would go to another program's key. */
export function checkBucket(options: { readonly bucket?: unknown }): void {
  if (options.bucket === undefined && "bucket" in options)
    throw new TypeError(
      "the option bucket must not be undefined: omit it for the bucket 'default'",
    );
}

/**
 * A batch has no bucket of its own. Options that are shared with its operations may name theirs, but an operation without
 * one would go to the bucket `default`.
 *
 * @throws TypeError
 */
export function checkBatchBucket(
  operations: readonly { readonly bucket?: string | undefined }[],
  options: object,
): void {
  if (!("bucket" in options) || options.bucket === undefined) return;
  if (operations.some(({ bucket }) => bucket === undefined))
    throw new TypeError(
      "a batch does not take the option bucket: name the bucket in each operation",
    );
}

/** @throws TypeError unless `input` is an object with only `known` fields */
export function checkNames(input: unknown, known: readonly string[]): void {
  checkObject(input);
  for (const [name, value] of Object.entries(input)) {
    if (value !== undefined && !known.includes(name)) throw unknownOption(name, known);
  }
}

function checkObject(input: unknown): asserts input is Readonly<Record<string, unknown>> {
  if (typeof input !== "object" || input === null || Array.isArray(input)) {
    throw new TypeError(`options must be an object, not ${shown(input)}`);
  }
}

function unfitOption(name: string, known: readonly string[]): TypeError {
  const advice = `its options are ${known.join(", ")}`;
  return new TypeError(`this method does not take the option ${name}: ${advice}`);
}

function unknownOption(name: string, known: readonly string[]): TypeError {
  const meant = known.find((candidate) => isAlike(candidate, name));
  const advice =
    meant === undefined ? `the options are ${known.join(", ")}` : `did you mean ${meant}?`;
  return new TypeError(`there is no option '${name}': ${advice}`);
}

/** @throws TypeError */
export function checkWord(what: string, value: unknown): void {
  if (!isStringOrNumber(value))
    throw new TypeError(`${what} must be a string, not ${shown(value)}`);
}

/** Copies a key of bytes. An invalid key is returned as it is, for the call to reject. */
export function copyOfKey<Key>(key: Key): Key | Uint8Array {
  if (!isBytes(key)) return key;
  // A JSON entry returns its key, so a Buffer must stay a Buffer and a plain array a plain one.
  return key.constructor === Uint8Array ? new Uint8Array(key) : copyBytes(key);
}

/**
 * Copies options and the keys in them, for a call that reads them after it has returned, as an iterator does. Invalid
 * options are returned as they are, for the call to reject.
 */
export function copyOfOptions<Options extends object>(options: Options): Options {
  if (typeof options !== "object" || options === null || Array.isArray(options)) return options;
  const copy = { ...options };
  // A spread omits inherited options, and the getters of a class.
  for (const name of NAMES) {
    if (name in options) Reflect.set(copy, name, copyOfKey(Reflect.get(options, name)));
  }
  return copy;
}

/** The options in a form that may be spread, which would otherwise drop inherited options and the getters of a class. */
export function spreadable<Options extends object>(options: Options): Options {
  return Object.getPrototypeOf(options) === Object.prototype ? options : copyOfOptions(options);
}

/** Describes an invalid argument for an error message. */
export function shown(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (typeof value === "string") {
    if (value.length > 60) return "a long string";
    // A misplaced string may be an endpoint, as in `new KvClient(url)`.
    return `the string '${hasPassword(value) ? redactUrl(value) : value}'`;
  }
  if (typeof value === "number" || typeof value === "boolean")
    return `the ${typeof value} ${value}`;
  if (typeof value !== "object") return `a ${typeof value}`;
  const tag = tagOf(value);
  return tag === "Object" ? "an object" : `an object of type ${tag}`;
}

/** The built-in type of a value, such as `Array` or `Map`. */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

/** Under jsdom, a Buffer is no instance of the global `Uint8Array`. */
export function isBytes(value: unknown): value is Uint8Array {
  return (
    value instanceof Uint8Array || (ArrayBuffer.isView(value) && tagOf(value) === "Uint8Array")
  );
}

export function isTextOrBytes(value: unknown): boolean {
  return typeof value === "string" || isBytes(value);
}

export function isThenable<T>(value: T | Promise<T>): value is Promise<T> {
  return (
    typeof value === "object" && value !== null && typeof Reflect.get(value, "then") === "function"
  );
}

/** `ttl`, `ttl_seconds` and `TTLSeconds` all mean `ttlSeconds`. */
function isAlike(known: string, input: string): boolean {
  const [one, other] = [known.toLowerCase(), input.toLowerCase().replaceAll(/[-_]/g, "")];
  return other.length > 1 && (one.startsWith(other) || other.startsWith(one));
}

function has(value: unknown, method: string): boolean {
  return typeof value === "object" && value !== null && method in value;
}

/** For a caller in which an undefined guard means that none was asked for, as with a flag of `kv`. */
export function withoutUndefined<Options extends object>(options: Options): Options {
  const own = { ...options };
  for (const name of Object.keys(own))
    if (Reflect.get(own, name) === undefined) Reflect.deleteProperty(own, name);
  return own;
}
