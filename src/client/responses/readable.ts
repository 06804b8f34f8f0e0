import { utf8Text } from "../../core/encoding/bytes.ts";
import { roundedIntegerIn } from "../calls/json-text.ts";

/** Methods to decode a value, named as on a fetch `Response` but synchronous. */
export interface HasValue {
  /**
   * Decodes the value as UTF-8.
   * @throws TypeError if it is not valid UTF-8
   */
  text(): string;
  /**
   * Parses the value as JSON.
   * @throws TypeError, SyntaxError if it is not valid JSON; RangeError if it has an integer that a number would round
   */
  json<T = unknown>(): T;
}

export interface HasNone {
  text(): undefined;
  json(): undefined;
}

/** Siblings have no single value, so both methods throw a TypeError. */
export interface HasSeveral {
  text(): never;
  json(): never;
}

type Method = keyof HasValue;

interface Data {
  readonly value?: Uint8Array;
  readonly siblings?: readonly unknown[];
  readonly contentEncoding?: string | undefined;
}

/**
 * Adds `text` and `json` to a read result. They are non-enumerable, so the result prints, compares and is cloned to
 * other threads like a plain object with the same data.
 */
export function readable<Read extends object>(data: Omit<Read, Method>): Read {
  // Twice as fast as `Object.defineProperties`.
  Object.defineProperty(data, "text", METHODS.text);
  return Object.defineProperty(data, "json", METHODS.json) as Read;
}

/** A non-enumerable method. Assigning to it creates an ordinary enumerable property, as on a plain object. */
function hidden(name: Method, method: (this: Data) => unknown): PropertyDescriptor {
  return {
    configurable: true,
    get: () => method,
    set(value: unknown) {
      const own = { value, configurable: true, enumerable: true, writable: true };
      Object.defineProperty(this, name, own);
    },
  };
}

function text(this: Data): string | undefined {
  const { value, siblings, contentEncoding } = this;
  if (siblings !== undefined) {
    const detail = `the key has ${siblings.length} concurrent values: read each of its siblings, or merge them with update()`;
    throw new TypeError(detail);
  }
  if (value === undefined) return undefined;
  const decoded = utf8Text(value);
  if (decoded !== undefined) return decoded;
  const encoding = contentEncoding === undefined ? "" : ` (its encoding is ${contentEncoding})`;
  throw new TypeError(`the value is not UTF-8 text${encoding}: read its bytes from 'value'`);
}

function json(this: Data): unknown {
  // Strips the byte order mark that some editors write.
  const decoded = text.call(this)?.replace(/^\uFEFF/, "");
  if (decoded === undefined) return undefined;
  const parsed: unknown = JSON.parse(decoded);
  const rounded = roundedIntegerIn(decoded);
  if (rounded === undefined) return parsed;
  throw new RangeError(
    `the value has ${rounded}, which a number would round: parse text() yourself`,
  );
}

const METHODS = { text: hidden("text", text), json: hidden("json", json) };
