type Encoding = "latin1" | "binary" | "hex" | "base64" | "base64url";

/** A safe number of arguments for one function call. */
const CHARACTERS_AT_ONCE = 8_192;
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

/** The subset of Node's Buffer that src/core uses, for browsers. */
export class Buffer extends Uint8Array {
  static allocUnsafe(length: number): Buffer {
    return new Buffer(length);
  }

  static allocUnsafeSlow(length: number): Buffer {
    return new Buffer(length);
  }

  /** Decodes a string. Invalid Base64 gives an empty buffer. */
  static override from(text: string, encoding: Encoding): Buffer;
  /** A view that shares the memory, without copying it. */
  static override from(memory: ArrayBufferLike, start: number, length: number): Buffer;
  /** A copy. */
  static override from(bytes: ArrayLike<number> | Iterable<number>): Buffer;
  static override from(
    source: string | ArrayBufferLike | ArrayLike<number> | Iterable<number>,
    encodingOrStart?: Encoding | number,
    length?: number,
  ): Buffer {
    if (typeof source === "string") return bytesOf(source, encodingOrStart as Encoding);
    return new Buffer(source as ArrayBuffer, encodingOrStart as number, length);
  }

  static compare(a: Uint8Array, b: Uint8Array): number {
    const length = Math.min(a.length, b.length);
    for (let at = 0; at < length; at++) {
      const difference = (a[at] ?? 0) - (b[at] ?? 0);
      if (difference !== 0) return Math.sign(difference);
    }
    return Math.sign(a.length - b.length);
  }

  static concat(parts: readonly Uint8Array[]): Buffer {
    const whole = new Buffer(parts.reduce((length, part) => length + part.length, 0));
    let at = 0;
    for (const part of parts) {
      whole.set(part, at);
      at += part.length;
    }
    return whole;
  }

  compare(
    target: Uint8Array,
    targetStart: number,
    targetEnd: number,
    start: number,
    end: number,
  ): number {
    return Buffer.compare(this.subarray(start, end), target.subarray(targetStart, targetEnd));
  }

  override toString(encoding: Encoding = "latin1", start = 0, end: number = this.length): string {
    let text = "";
    if (encoding === "hex") {
      for (let at = start; at < end; at++) text += HEX[this[at] ?? 0];
      return text;
    }
    for (let at = start; at < end; at += CHARACTERS_AT_ONCE) {
      const until = Math.min(end, at + CHARACTERS_AT_ONCE);
      text += String.fromCharCode(...this.subarray(at, until));
    }
    if (encoding === "base64") return btoa(text);
    if (encoding !== "base64url") return text;
    return btoa(text).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  }

  /** @returns the number of bytes written */
  write(text: string, at: number, encoding: Encoding): number {
    const bytes = bytesOf(text, encoding);
    this.set(bytes, at);
    return bytes.length;
  }
}

function bytesOf(text: string, encoding: Encoding): Buffer {
  if (encoding === "hex") {
    const bytes = new Buffer(text.length / 2);
    for (let at = 0; at < bytes.length; at++) {
      bytes[at] = Number.parseInt(text.slice(2 * at, 2 * at + 2), 16);
    }
    return bytes;
  }
  const binary = encoding === "latin1" || encoding === "binary" ? text : decoded(text);
  const bytes = new Buffer(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

/** Decodes Base64 or base64url to a string with one character per byte; empty if the input is invalid. */
function decoded(base64: string): string {
  try {
    return atob(base64.replaceAll("-", "+").replaceAll("_", "/"));
  } catch {
    return "";
  }
}
