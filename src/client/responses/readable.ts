import { utf8Text } from "../../core/encoding/bytes.ts";

/** Ways to read one value, as those of a `Response`. */
export interface HasValue {
  /** @throws TypeError if the value is no UTF-8 text */
  text(): string;
  /** @throws TypeError, SyntaxError if the value is no JSON */
  json<T = unknown>(): T;
}

/** The same where there may be no value. */
export interface MayHaveValue {
  /** undefined: there is none. */
  text(): string | undefined;
  json<T = unknown>(): T | undefined;
}

export interface HasNone {
  text(): undefined;
  json(): undefined;
}

/** Concurrent values are no text: both methods throw a TypeError that says so. */
export interface HasSeveral {
  text(): never;
  json(): never;
}

type Method = keyof HasValue;

interface Data {
  readonly value?: Uint8Array | null;
  readonly siblings?: readonly unknown[];
  readonly contentEncoding?: string | undefined;
}

/**
 * Gives what was read its methods. They are hidden, so that it prints, compares and is copied to other threads like any
 * object with the same data.
 */
export function readable<Read extends object>(data: Omit<Read, Method>): Read {
  return Object.defineProperties(data, METHODS) as Read;
}

/** A program may put its own `text` in place of the method, and finds it wherever it finds the data. */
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
  if (value === undefined || value === null) return undefined;
  const told = utf8Text(value);
  if (told !== undefined) return told;
  const encoding = contentEncoding === undefined ? "" : ` (its encoding is ${contentEncoding})`;
  throw new TypeError(`the value is not UTF-8 text${encoding}: read its bytes from 'value'`);
}

function json(this: Data): unknown {
  // Some editors and programs begin a file with this mark.
  const told = text.call(this)?.replace(/^\uFEFF/, "");
  return told === undefined ? undefined : JSON.parse(told);
}

const METHODS = { text: hidden("text", text), json: hidden("json", json) };
